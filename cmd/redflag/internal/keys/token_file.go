package keys

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
)

// defaultLineFile is where keys init saves the enrolment command.
func defaultLineFile() string { return filepath.Join(cli.ConfigDir(), "enrol.sh") }

// save writes the line as a script that only its owner can read. Its arguments are further flags.
func (e enrolment) save(cmd *cobra.Command, token string, resp api.CreateTokenResponse) error {
	release, _ := e.pinned(cmd, resp.Contact) // without one, the line warns when it runs
	lines, err := release.Paste(token, resp.Contact, append(e.flags(), `"$@"`)...)
	if err != nil {
		return err
	}
	script := fmt.Sprintf(lineFile, cli.Stamp(resp.Token.ExpiresAt), lines.Curl)
	return durable.WriteFile(e.file, []byte(script), 0o600)
}

const lineFile = `#!/bin/sh
# Enrols this machine in RedFlag. Keep it private: its token is valid until %s.
%s
`

var plainPath = regexp.MustCompile(`^[\w./:\\-]+$`)

// describeLineFile says how to run a saved line. sudo asks for a password only in a terminal, and ssh gives it none
// while the script is on standard input.
func describeLineFile(path string) string {
	if !plainPath.MatchString(path) {
		path = "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
	}
	return fmt.Sprintf(`
The enrolment script is saved as %[1]s. To enrol a machine with it, run:
  ssh HOST sudo sh < %[1]s
or, if sudo asks for a password there:
  scp %[1]s HOST:.enrol && ssh -t HOST 'trap "rm .enrol" EXIT; sudo sh .enrol'
`, path)
}
