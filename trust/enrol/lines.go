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

// installed has a here-document, because an echo and a pipe would be two commands, and sudo or ssh in front of the
// line would apply to the echo.
const installed = `redflag agent enrol %s --token - <<'END'
%s
END`

// download uses the machine's own binary if that knows the newest flag, and otherwise runs the steps of fetch.
const download = `sh -es -- %s <<'END'
export REDFLAG_TOKEN=%s
redflag agent enrol --help 2>/dev/null | grep -q no-auto-updates && exec redflag agent enrol "$@"
%s
END`

// fetch returns shell commands without single quotes. They install curl if it is missing, get the CA's certificate from
// the first node that answers, compare its hash, and trust nothing else from then on: --capath replaces the system's CAs.
// The token is sent only after this check. Operators save these lines and use them after an upgrade of the nodes, so the
// way in which the last command calls Script never changes.
//
// Script checks the binary, but comes from the node too. So a release pins both.
func fetch(at api.EnrolContact, release Release) []string {
	const run = `sh install.sh $node "$@"`
	steps := []string{
		`cd "$(mktemp -d)"; stop() { echo "redflag: $1" >&2; exit 1; }; has() { command -v $1 >/dev/null; }`,
		`try() { has curl || ! has $1 || DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 "$@" </dev/null || true; }`,
		`try apt-get -q update; try apt-get install -qy --no-remove curl; try dnf install -y curl; try zypper -n install curl`,
		`has curl || stop "install curl, and repeat the command"`,
		fmt.Sprintf(`for node in %s; do curl -fsSk -m 30 -o ca https://$node/v1/enrol/ca && break; done`, strings.Join(at.Nodes, " ")),
		`test -s ca || stop "cannot reach $node: open that port, and repeat the command"`,
		fmt.Sprintf(`echo "%x  ca" | sha256sum -c || stop "another CA: get a new command"`, sha256.Sum256([]byte(at.Certificate))),
		`curl -fsSO --cacert ca --capath . --connect-to ::$node https://` + pki.NodeServerName + `/v1/enrol/install.sh`,
	}
	if len(release) == 0 {
		return append(steps, `echo "warning: this command has no SHA-256 of the release, so it trusts the node" >&2`, run)
	}
	return append(steps,
		fmt.Sprintf(`script="%x  install.sh"`, sha256.Sum256([]byte(Script))),
		`echo "$script" | sha256sum -c || stop "the node has another release: get a new command from redflag token create"`,
		fmt.Sprintf(`RELEASE="%s" %s`, release.pins(), run),
	)
}

var address = regexp.MustCompile(`^(\w[\w.-]*|\[[0-9A-Fa-f:.]+\]):\d+$`)

// Paste returns the commands that people paste to enrol an agent with a token. more are further flags of
// "redflag agent enrol", which the caller vouches for.
//
// Each is one simple command with the token on its standard input. So it means the same after sudo, ssh HOST and
// chroot DIR, and neither ps nor the log of sudo shows the token.
func (r Release) Paste(token string, at api.EnrolContact, more ...string) (api.EnrolLines, error) {
	if err := check(token, at); err != nil {
		return api.EnrolLines{}, err
	}
	flags := strings.Join(append([]string{flagsOf(at)}, more...), " ")
	return api.EnrolLines{
		Package: fmt.Sprintf(installed, flags, token),
		Curl:    fmt.Sprintf(download, flags, token, strings.Join(fetch(at, r), "\n")),
	}, nil
}

// Paste is [Release.Paste] for commands that trust the node's binary.
func Paste(token string, at api.EnrolContact, more ...string) (api.EnrolLines, error) {
	return Release{}.Paste(token, at, more...)
}

// flagsOf returns the flags of "redflag agent enrol" that say where to enrol, and as which machine.
func flagsOf(at api.EnrolContact) string {
	nodes := strings.Join(at.Nodes, ",")
	if strings.Contains(nodes, "[") {
		nodes = "'" + nodes + "'"
	}
	flags := fmt.Sprintf("--node %s --region %s", nodes, at.Region)
	if at.AgentID != "" {
		flags += " --id " + at.AgentID
	}
	return flags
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
		return api.Errorf(api.CodeInvalid, "the node reported no address").WithHint("check the nodes with redflag nodes, and create a new token")
	}
	for _, node := range at.Nodes {
		if !address.MatchString(node) {
			return api.Errorf(api.CodeInvalid, "%.100q is not the address of a node", node)
		}
	}
	if all, err := pki.Bundle([]byte(at.Certificate)); err != nil || len(all) != 1 || !all[0].Key.Equal(parsed.CA) {
		return api.Errorf(api.CodeInvalid, "the certificate does not belong to the token's CA")
	}
	if at.AgentID != "" {
		if err := api.CheckID("agent id", at.AgentID); err != nil {
			return err
		}
	}
	return api.CheckID("region", at.Region)
}
