package enrol

import (
	"fmt"
	"strings"

	"redflag/api"
)

// withToken runs a script with the token in its environment, and never among the arguments of sudo, which ps and the
// system log show. Whatever is put in front of the line applies only to the first shell. That one reports its user and
// its variables, and the second runs the script with both. It is one pipeline, so that "A && LINE" guards all of it.
// A here-string would be shorter, but dash and BusyBox have none.
const withToken = `sh -c 'id -u; export -p' | REDFLAG_TOKEN=%s sh -ec '` +
	`read u; e=$(cat); test $u = $(id -u) && s= || s=sudo; ` +
	`printf %%s "$e; export REDFLAG_TOKEN=$REDFLAG_TOKEN; $0" | $s sh -es -- "$@"' '%s' %s`

// Lines returns the commands for scripts, which read them from JSON. Unlike those of Paste, each is one line that
// any shell runs, with any version of the package, and takes more flags at its end. They are pipelines, so ssh and
// chroot need a whole line as the argument of a shell.
func (r Release) Lines(token string, at api.EnrolContact) (api.EnrolLines, error) {
	if err := check(token, at); err != nil {
		return api.EnrolLines{}, err
	}
	script := strings.Join(fetch(at, r), "; ")
	return api.EnrolLines{
		Package: fmt.Sprintf(withToken, token, `"$@"`, "redflag agent enrol "+flagsOf(at)),
		Curl:    fmt.Sprintf(withToken, token, script, flagsOf(at)),
	}, nil
}

// Lines is [Release.Lines] for commands that trust the node's binary.
func Lines(token string, at api.EnrolContact) (api.EnrolLines, error) {
	return Release{}.Lines(token, at)
}
