package daemon

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"redflag/agent/host/system"
)

const configDir = "etc/redflag"

// sudoLink is the link that the enrolment command makes if sudo does not look in /usr/local/bin.
const sudoLink = "usr/bin/redflag"

// otherUses are the files by which a machine shows that it needs the program for more than an agent.
var otherUses = []string{
	"etc/systemd/system/*.wants/redflag-*", "var/lib/redflag-node", "var/lib/private/redflag-node",
	configDir + "/node.yaml", configDir + "/policies/*.yaml", configDir + "/notify.yaml",
}

// unpackaged are the files that the enrolment command and make install put on a machine.
var unpackaged = []string{
	"usr/local/lib/systemd/system/redflag-*", "usr/local/share/doc/redflag", "usr/local/share/man/man1/redflag.1",
	configDir + "/*.yaml.example", "usr/local/bin/redflag.*.part", "usr/local/bin/redflag",
}

// matching returns the files of a machine that match any of the patterns, in their order.
func matching(s *system.System, patterns ...string) (paths []string) {
	for _, pattern := range patterns {
		found, _ := filepath.Glob(s.Path(pattern)) // the patterns are correct
		paths = append(paths, found...)
	}
	return paths
}

func (u *uninstall) removeProgram(ctx context.Context) error {
	s := u.machine.System
	if uses := matching(s, otherUses...); len(uses) > 0 {
		fmt.Fprintf(u.out, "The agent is removed from this machine. The program stays, because it has another job here: see %s.\n", uses[0])
		return nil
	}
	own, _ := os.Executable() // without /proc, another copy goes unmentioned
	if err := removePackage(ctx, s); err != nil {
		return err
	}
	paths := matching(s, unpackaged...)
	if target, _ := os.Readlink(s.Path(sudoLink)); target == "/usr/local/bin/redflag" { // usually there is no link
		paths = append(paths, s.Path(sudoLink))
	}
	for _, path := range paths {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	for _, dir := range []string{"usr/lib/redflag", configDir + "/policies", configDir} {
		_ = os.Remove(s.Path(dir)) // it stays if it has other files
	}
	for _, path := range matching(s, configDir+"/*") {
		fmt.Fprintf(u.out, "kept %s, which is not the agent's own\n", path)
	}
	if _, err := os.Stat(own); err == nil {
		fmt.Fprintf(u.out, "kept %s, a copy of the program that RedFlag has not installed\n", own)
	}
	fmt.Fprintln(u.out, "RedFlag is removed from this machine.")
	return nil
}

// removePackage removes the package redflag, if it is installed.
func removePackage(ctx context.Context, s *system.System) error {
	for _, manager := range []struct{ program, query, remove string }{{"dpkg", "--status", "--purge"}, {"rpm", "--query", "--erase"}} {
		program := s.Program(manager.program)
		if program == "" || exec.CommandContext(ctx, program, manager.query, "redflag").Run() != nil {
			continue
		}
		out, err := exec.CommandContext(context.WithoutCancel(ctx), program, manager.remove, "redflag").CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s %s redflag: %w: %s", manager.program, manager.remove, err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}
