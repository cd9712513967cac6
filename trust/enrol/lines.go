// Package enrol writes the shell commands that enrol a machine, and the script that they run.
//
// Operators paste these commands as root, so the package must never put text from a node into a command
// without checking it.
package enrol

import (
	"crypto/sha256"
	_ "embed" // for Script
	"fmt"
	"regexp"
	"strings"

	"redflag/api"
	"redflag/trust/pki"
)

// Script fetches the binary from a node and runs "redflag agent enrol".
//
//go:embed install.sh
var Script string

// fetch gets the CA's certificate from the first node that answers, compares its hash, and trusts
// nothing else from then on: --capath replaces the system's CAs. The token is sent only after this check.
const fetch = `cd "$(mktemp -d)"; ` +
	`for n in %s; do curl -fsSk -m 30 -o ca https://$n/v1/enrol/ca && break; done; ` +
	`echo "%x  ca" | sha256sum -c; ` +
	`curl -fsSO --cacert ca --capath . --connect-to ::$n https://` + pki.NodeServerName + `/v1/enrol/install.sh; ` +
	`sh install.sh $n "$@"`

// withToken runs a script with the token in its environment, and never among the arguments of sudo, which ps and the
// system log show. Whatever is put in front of the line applies only to the first shell. That one reports its user and
// its variables, and the second runs the script with both. It is one pipeline, so that "A && LINE" guards all of it.
// A here-string would be shorter, but dash and BusyBox have none.
const withToken = `sh -c 'id -u; export -p' | REDFLAG_TOKEN=%s sh -ec '` +
	`read u; e=$(cat); test $u = $(id -u) && s= || s=sudo; ` +
	`printf %%s "$e; export REDFLAG_TOKEN=$REDFLAG_TOKEN; $0" | $s sh -es -- "$@"' '%s' %s`

var address = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9A-Fa-f:.]+\]):\d+$`)

// Lines returns the commands that enrol an agent with a token.
func Lines(token string, at api.EnrolContact) (api.EnrolLines, error) {
	if err := check(token, at); err != nil {
		return api.EnrolLines{}, err
	}
	nodes := strings.Join(at.Nodes, ",")
	if strings.Contains(nodes, "[") {
		nodes = "'" + nodes + "'"
	}
	flags := fmt.Sprintf("--node %s --region %s", nodes, at.Region)
	script := fmt.Sprintf(fetch, strings.Join(at.Nodes, " "), sha256.Sum256([]byte(at.Certificate)))
	return api.EnrolLines{
		Package: fmt.Sprintf(withToken, token, `"$@"`, "redflag agent enrol "+flags),
		Curl:    fmt.Sprintf(withToken, token, script, flags),
	}, nil
}

// check refuses parts that a shell would interpret, and a certificate that does not belong to the token's CA.
func check(token string, at api.EnrolContact) error {
	parsed, err := pki.ParseRegistrationToken(token)
	if err != nil {
		return err
	}
	if parsed.RootHash == "" || strings.TrimSpace(token) != token {
		return api.Errorf(api.CodeInvalid, "agents cannot enrol with this token")
	}
	if len(at.Nodes) == 0 {
		return api.Errorf(api.CodeInvalid, "the node reported no address: it may run an earlier version")
	}
	for _, node := range at.Nodes {
		if !address.MatchString(node) {
			return api.Errorf(api.CodeInvalid, "%.100q is not the address of a node", node)
		}
	}
	if all, err := pki.Bundle([]byte(at.Certificate)); err != nil || len(all) != 1 || !all[0].Key.Equal(parsed.CA) {
		return api.Errorf(api.CodeInvalid, "the certificate does not belong to the token's CA")
	}
	return api.CheckID("region", at.Region)
}
