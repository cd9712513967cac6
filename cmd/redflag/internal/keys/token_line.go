package keys

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/trust/enrol"
)

// enrolment has the operator's choices for the line that enrols a machine. The CLI builds that line itself, so that
// no text from a node is pasted into a root shell.
type enrolment struct {
	allowReboot, noAutoUpdates bool
	release                    enrol.Release // nil for this program, empty for none
	file                       string        // where the line is saved instead of being shown, if anywhere
}

// longLived is the lifetime from which a line is likely to see an upgrade of the nodes.
const longLived = 7 * 24 * time.Hour

// namedRelease reads the value of --release.
func namedRelease(cmd *cobra.Command, dir string) (enrol.Release, error) {
	if dir == "none" {
		return enrol.Release{}, nil
	}
	return enrol.ReadRelease(dir, cmd.Root().Version)
}

// flags returns the choices as flags of "redflag agent enrol".
func (e enrolment) flags() (flags []string) {
	if e.allowReboot {
		flags = append(flags, "--system", "--allow-reboot")
	}
	if e.noAutoUpdates {
		flags = append(flags, "--no-auto-updates")
	}
	return flags
}

// pinned returns the operator's copy of the node's release, or why there is none. A release that the operator has named
// counts whatever version the node claims.
func (e enrolment) pinned(cmd *cobra.Command, at api.EnrolContact) (enrol.Release, error) {
	if e.release != nil {
		return e.release, nil
	}
	if own := cmd.Root().Version; at.Version != own {
		return nil, fmt.Errorf("this computer has RedFlag version %s, but the node has %.60s", own, at.Version)
	}
	release, err := enrol.OwnRelease()
	if err == nil && len(release) == 0 {
		return nil, errors.New("this redflag binary is not a Linux build")
	}
	return release, err
}

func (e enrolment) forScripts(cmd *cobra.Command, token string, at api.EnrolContact) (api.EnrolLines, error) {
	release, _ := e.pinned(cmd, at) // without one, the line warns when it runs
	lines, err := release.Lines(token, at)
	for _, flag := range e.flags() {
		lines.Package += " " + flag
		lines.Curl += " " + flag
	}
	return lines, err
}

// print shows the line, and what an operator agrees to by pasting it.
func (e enrolment) print(cmd *cobra.Command, out io.Writer, token string, resp api.CreateTokenResponse) error {
	release, noRelease := e.pinned(cmd, resp.Contact)
	lines, err := release.Paste(token, resp.Contact, e.flags()...)
	if err != nil {
		return err
	}
	if e.file != "" {
		fmt.Fprintf(out, scriptHelp, cli.Counted(resp.Token.Seats, "machine"), cli.Stamp(resp.Token.ExpiresAt), e.scriptEffects())
		fmt.Fprint(out, describeLineFile(e.file))
	} else {
		fmt.Fprintf(out, enrolmentHelp, resp.Contact.Region, lines.Curl, e.effects(), resp.Token.Seats, cli.Stamp(resp.Token.ExpiresAt))
	}
	if id := resp.Contact.AgentID; id != "" { // Paste has checked it
		fmt.Fprintf(out, "The machine takes the place of %s, with its labels, settings and software. The old machine is then revoked.\n", id)
	}
	if len(release) > 0 && time.Until(resp.Token.ExpiresAt) > longLived {
		cli.Warn(cmd, "once the nodes are upgraded, this enrolment command will fail on machines without the redflag package. Those machines download RedFlag from a node, and the command accepts only the current version",
			"create a new token after each upgrade; or create one with --release none, so that machines run the node's binary without verifying it")
	}
	if addr, err := netip.ParseAddrPort(resp.Contact.Nodes[0]); err == nil && addr.Addr().IsLoopback() {
		fmt.Fprintf(out, "Other machines cannot reach %s, which is a loopback address. To enrol them, start the node with --mesh-listen and an address that they can reach.\n", addr)
	}
	if noRelease != nil {
		cli.Warn(cmd, "a machine without the redflag package downloads RedFlag from the node and trusts the node's binary without verifying it. No checksum is available to verify it with: "+cli.Plain(noRelease.Error()),
			"to have the binary verified, install the node's RedFlag version on this computer, download that version's Linux archives into DIR, and run: redflag token create --release DIR")
	}
	return nil
}

func (e enrolment) effects() string {
	text := "To let RedFlag patch the machine, append --system to the first line, or --allow-reboot for reboots too."
	if e.allowReboot {
		text = "It lets RedFlag patch and reboot the machine."
	} else if e.noAutoUpdates {
		text = "It lets RedFlag patch the machine. For reboots too, append --allow-reboot to the first line."
	}
	if e.noAutoUpdates {
		text += "\nIt switches off the machine's own automatic updates. To keep them, leave out --no-auto-updates."
	}
	return text
}

// scriptEffects is effects for a saved line.
func (e enrolment) scriptEffects() string {
	const switchesOff = ", and switches off the machine's own automatic updates.\n" +
		"To keep those on, first open the script in an editor, and delete the word --no-auto-updates."
	switch {
	case e.allowReboot && e.noAutoUpdates:
		return "It lets RedFlag patch and reboot each machine" + switchesOff
	case e.noAutoUpdates:
		return "It lets RedFlag patch each machine" + switchesOff
	case e.allowReboot:
		return "It lets RedFlag patch and reboot each machine."
	}
	return "To let RedFlag patch a machine, run the script with --system, or with --allow-reboot for reboots too: sudo sh -s -- --system"
}

const scriptHelp = `
A script is ready that enrols up to %s, until %s.
%s
`

// enrolmentHelp does not indent the command: a shell would not find the end of the here-document.
const enrolmentHelp = `
To enrol a machine in region %s, type "sudo " there, and paste all of this. It installs curl if it needs it.

%s

%s
Uses: %d. Valid until %s.
`
