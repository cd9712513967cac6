package slots

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/api"
)

// swupdateConfig is the usual path of SWUpdate's configuration. SWUpdate does not read it unless told to.
const swupdateConfig = "/etc/swupdate.cfg"

// SWUpdate installs images on devices with U-Boot. SWUpdate has no concept of slots: the kernel's command
// line says which slot is running, and an image switches slots in the bootloader's environment.
type SWUpdate struct {
	// Slots and Args come from api.Install.
	Slots map[string]string
	Args  string
	// TempDir is created for the files that SWUpdate unpacks, which may not fit into an in-memory /tmp.
	TempDir string
	// Timeout limits the install, and Out gets its output.
	Timeout time.Duration
	Out     io.Writer
}

// Origin returns the running slot and the bootloader's environment.
func (s *SWUpdate) Origin(ctx context.Context) (*Origin, error) {
	if err := requirePrograms("swupdate", "fw_printenv", "fw_setenv"); err != nil {
		return nil, err
	}
	cmdline, err := os.ReadFile("/proc/cmdline")
	if err != nil {
		return nil, err
	}
	slot, err := s.bootedSlot(string(cmdline))
	if err != nil {
		return nil, err
	}
	env, err := readEnv(ctx)
	return &Origin{Slot: slot, Env: env}, err
}

// bootedSlot returns the kernel argument that identifies the running slot: one of Slots, or root=
// if Slots is empty. It never guesses, because a wrong answer would overwrite the running system.
func (s *SWUpdate) bootedSlot(cmdline string) (string, error) {
	known := slices.Sorted(maps.Values(s.Slots))
	var found []string
	overridden := map[string]bool{} // if an argument is repeated, the last one wins
	for _, argument := range slices.Backward(strings.Fields(cmdline)) {
		name, _, _ := strings.Cut(argument, "=")
		namesSlot := slices.Contains(known, argument) || (len(known) == 0 && name == "root")
		if namesSlot && !overridden[name] {
			found = append(found, argument)
		}
		overridden[name] = true
	}
	if len(found) != 1 {
		return "", api.Failf(api.ErrorUnsupported, "the kernel's command line %.300q does not say which slot runs; publish the image with --slot values that match it",
			strings.TrimSpace(cmdline))
	}
	return found[0], nil
}

// Install writes an image to the inactive slot, and records the variables that it changed in from.Changed.
func (s *SWUpdate) Install(ctx context.Context, image string, from *Origin) error {
	if err := errors.Join(os.RemoveAll(s.TempDir), os.Mkdir(s.TempDir, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(s.TempDir) //nolint:errcheck // the next install removes it
	c := s.command(image, from.Slot)
	c.Timeout = s.Timeout
	c.Out = s.Out
	if err := process.Run(ctx, c); err != nil {
		return err
	}
	env, err := readEnv(ctx)
	if err == nil {
		from.Changed = changedVariables(from.Env, env)
	}
	return err
}

// command returns the command that installs an image. Without Slots and Args it hands the image to
// the device's daemon, if one is running. The daemon has its own selection and keys.
func (s *SWUpdate) command(image, booted string) process.Command {
	if env, running := findDaemon(); len(s.Slots) == 0 && s.Args == "" && running {
		return process.Command{Argv: []string{"swupdate-client", "-v", image}, Env: env}
	}
	argv := []string{"swupdate", "-i", image}
	if _, err := os.Stat(swupdateConfig); err == nil && !slices.Contains(strings.Fields(s.Args), "-f") {
		argv = append(argv, "-f", swupdateConfig)
	}
	for selection, argument := range s.Slots {
		if argument != booted {
			argv = append(argv, "-e", selection)
		}
	}
	return process.Command{Argv: argv, RawArgs: s.Args, Env: []string{"TMPDIR=" + s.TempDir}}
}

// controlSocket matches SWUpdate's control socket in /proc/net/unix.
var controlSocket = regexp.MustCompile(`(?m) (\S*)/sockinstctrl$`)

// findDaemon reports whether SWUpdate's daemon is running, and returns the TMPDIR in which its client finds the
// socket. It returns only the directory of a socket that belongs to root or this user, because any user can create
// one of that name.
func findDaemon() (env []string, running bool) {
	sockets, _ := os.ReadFile("/proc/net/unix")
	matches := controlSocket.FindAllStringSubmatch(string(sockets), -1)
	for _, match := range matches {
		if isOwnSocket(match[1] + "/sockinstctrl") {
			return []string{"TMPDIR=" + match[1]}, true
		}
	}
	return nil, len(matches) > 0
}

// Confirm tells U-Boot that the running slot works, by resetting the variables that count boot attempts.
func (s *SWUpdate) Confirm(ctx context.Context) error {
	env, err := readEnv(ctx)
	if err != nil {
		return err
	}
	for _, name := range trialVariables {
		if value := env[name]; value == "" || value == "0" {
			continue
		}
		if err := setEnv(ctx, name, "0"); err != nil {
			return err
		}
	}
	return nil
}

// Restore resets the variables that the install changed to their old values.
func (s *SWUpdate) Restore(ctx context.Context, to *Origin) error {
	env, err := readEnv(ctx)
	if err != nil {
		return err
	}
	for _, name := range changedVariables(to.Env, env) {
		if len(to.Changed) > 0 && !slices.Contains(to.Changed, name) {
			continue // something else has changed it since
		}
		if err := setEnv(ctx, name, to.Env[name]); err != nil {
			return fmt.Errorf("restore slot %s: %w", to.Slot, err)
		}
	}
	return nil
}
