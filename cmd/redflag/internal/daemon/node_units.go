package daemon

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"redflag/api"
	"redflag/internal/base/configfile"
	"redflag/internal/base/durable"
	"redflag/packaging"
)

// The paths that the units of the node and its backup name.
const (
	serviceEnv       = "/etc/redflag/node.env"
	backupDir        = "/var/backups/redflag"
	backupPassphrase = "/etc/redflag/backup.passphrase" //nolint:gosec // the name of a file
)

// serviceBinary matches the paths that the units' sandbox shows, and that need no quoting.
var serviceBinary = regexp.MustCompile(`^/(usr|opt|bin|sbin)/[\w./+-]+$`)

// startNode writes the configuration of the node's service, and has the service run with it.
func startNode(ctx context.Context, values map[string]any) error {
	changed, err := writeNodeConfig(serviceConfig, values)
	if err != nil {
		return err
	}
	verb := "start"
	if changed {
		verb = "restart"
	}
	if err := systemctl(ctx, "enable", packaging.NodeUnit); err != nil { // this reloads the units too
		return err
	}
	return systemctl(ctx, verb, packaging.NodeUnit)
}

// ensureUnits provides the units of the node and its backup.
func ensureUnits(ctx context.Context) error {
	for _, name := range []string{packaging.UsersUnit, packaging.NodeUnit, packaging.BackupUnit, packaging.BackupTimer} {
		if err := ensureUnit(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// ensureUnit writes a unit for this binary, unless the package or an admin has installed one.
func ensureUnit(ctx context.Context, name string) error {
	if systemctl(ctx, "cat", name) == nil {
		return nil
	}
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	if !serviceBinary.MatchString(binary) {
		return api.Errorf(api.CodeInvalid, "the service cannot run %s: the binary must be under /usr, /opt, /bin or /sbin, with no spaces or special characters in its path", binary).
			WithHint("run sudo install %s /usr/local/bin/redflag, then repeat your command using /usr/local/bin/redflag", binary)
	}
	unit, err := packaging.Unit(name, binary)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join("/etc/systemd/system", name), []byte(unit), 0o644)
}

// writeNodeConfig sets values in the file. The node's user can read a new file, whatever the umask is.
func writeNodeConfig(file string, values map[string]any) (changed bool, err error) {
	before, errBefore := configfile.With(file, nil)
	after, errAfter := configfile.With(file, values)
	if err := errors.Join(errBefore, errAfter); err != nil || bytes.Equal(before, after) {
		return false, err
	}
	if exists(file) {
		return true, durable.Rewrite(file, after)
	}
	if err := makeReadableDir(filepath.Dir(file)); err != nil {
		return false, err
	}
	return true, durable.WriteFile(file, after, 0o644)
}

// startDailyBackup starts the timer. It keeps an existing passphrase, which earlier backups need.
func startDailyBackup(ctx context.Context) error {
	if !exists(backupPassphrase) {
		if err := durable.WriteFile(backupPassphrase, []byte(rand.Text()+"\n"), 0o600); err != nil {
			return err
		}
	}
	return systemctl(ctx, "enable", "--now", packaging.BackupTimer)
}

func systemctl(ctx context.Context, args ...string) error {
	return runProgram(ctx, "systemctl", args...)
}

// mayInstallService returns why a command of redflag cannot be installed as a service here, or nil.
func mayInstallService(command string) error {
	if !exists("/run/systemd/system") {
		return api.Errorf(api.CodeInvalid, "this computer does not run systemd").
			WithHint("run this on a Linux server with systemd, or have your own service manager run: redflag %s", command)
	}
	if os.Geteuid() != 0 {
		return api.Errorf(api.CodeDenied, "only root can install a service").WithHint("repeat the command with sudo")
	}
	return nil
}

// makeReadableDir creates a missing directory that every service can enter, whatever the umask is.
func makeReadableDir(dir string) error {
	if exists(dir) {
		return nil
	}
	return errors.Join(os.Mkdir(dir, 0o755), os.Chmod(dir, 0o755))
}
