package patches

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/configfile"
	"redflag/internal/base/durable"
)

// The files of a stage. setup_install.sh has these names too.
const (
	stagedPolicy           = "monthly.yaml"
	stagedPolicies         = "policies" // the directory of all other policies
	stagedAnswers          = "answers.json"
	stagedNotify           = "notify.yaml"
	stagedNotifyCredential = "notify.json"
	stagedTimerCredential  = "timer/operator.json"
	stagedFirstRoot        = "timer/1.root.json"
	stagedKeys             = "timer/keys"
	stagedPendingKey       = "pending.pub" // a new key, until it can sign
	stagedInstalledKeys    = "installed.pub"
	stagedScript           = "install.sh"
)

const timerDir = "/var/lib/redflag-patches"

// installedAt has the places of the files that a repeated setup reads back. The timer's signing key is not among them.
var installedAt = map[string]string{ //nolint:gosec // the names of files
	stagedPolicy:           "/etc/redflag/policies/monthly.yaml",
	stagedNotify:           "/etc/redflag/notify.yaml",
	stagedNotifyCredential: "/etc/redflag/notify.json",
	stagedTimerCredential:  timerDir + "/operator.json",
	stagedFirstRoot:        timerDir + "/1.root.json",
}

// stage is the directory in which setup collects the files of the timer and the notifier. It outlasts an
// interruption, so that no key is lost which the cluster already knows.
type stage struct {
	dir string
	// local says that this computer runs the timer. The directory is then removed once it is installed.
	local bool
}

func newStage(out string) stage {
	if out != "" {
		return stage{dir: out}
	}
	_, err := os.Stat("/run/systemd/system")
	return stage{dir: filepath.Join(cli.ConfigDir(), "redflag-timer"), local: err == nil}
}

// open creates the directory, with a copy of what this computer has installed.
func (st stage) open(ctx context.Context, cmd *cobra.Command) error {
	entries, _ := os.ReadDir(st.dir) // it need not exist
	if len(entries) > 0 && !st.has(stagedScript) {
		return api.Errorf(api.CodeConflict, "cannot prepare the timer: the directory %s has other files in it", st.dir).WithHint("pass --out with a new directory")
	}
	if err := os.MkdirAll(st.dir, 0o700); err != nil {
		return err
	}
	if err := st.writeInstaller(); err != nil {
		return err
	}
	if err := os.MkdirAll(st.path(timerName), 0o700); err != nil {
		return err
	}
	if !st.local {
		return st.copyMailAnswers(ctx, cmd)
	}
	return st.readBack(ctx, cmd)
}

// copyMailAnswers starts a directory for another computer with the configuration of this computer's notifier, if it has one.
func (st stage) copyMailAnswers(ctx context.Context, cmd *cobra.Command) error {
	installed := installedAt[stagedNotify]
	_, missing := os.Stat(installed)
	if isWanted := missing == nil && !st.has(stagedNotify); !isWanted {
		return nil
	}
	content, unreadable := readAsRoot(ctx, cmd, installed)
	if unreadable == nil {
		return st.adoptNotifier(content)
	}
	cli.Warn(cmd, "the setup cannot offer your mail settings, because reading "+installed+" needs sudo", "answer the questions about mail again")
	return nil
}

// adoptNotifier stages the configuration of this computer's notifier for another computer, which gets its own credential.
func (st stage) adoptNotifier(content []byte) error {
	if err := st.write(stagedNotify, content); err != nil {
		return err
	}
	return st.writeConfig(stagedNotify, map[string]any{"credential": installedAt[stagedNotifyCredential]})
}

// readBack copies the installed files into the stage.
func (st stage) readBack(ctx context.Context, cmd *cobra.Command) error {
	if !st.has(stagedKeys) { // it is then the copy of an installation that may be gone
		if err := os.RemoveAll(st.path(stagedFirstRoot)); err != nil {
			return err
		}
	}
	for name, path := range installedAt {
		content, err := readAsRoot(ctx, cmd, path)
		if err != nil {
			return err
		}
		if len(content) == 0 {
			continue
		}
		if err := st.write(name, content); err != nil {
			return err
		}
	}
	public, err := readAsRoot(ctx, cmd, timerDir+"/keys/*.pub")
	if err != nil {
		return err
	}
	return st.write(stagedInstalledKeys, public)
}

// readAsRoot returns the content of all files that match a pattern of the shell.
func readAsRoot(ctx context.Context, cmd *cobra.Command, pattern string) ([]byte, error) {
	content, err := asRoot(ctx, cmd, "sh", "-ec", `for file in $0; do test ! -e "$file" || cat "$file"; done`, pattern).Output()
	if err != nil {
		return nil, api.Errorf(api.CodeDenied, "cannot read %s as root: %v", pattern, err).
			WithHint("installing the timer needs sudo on this computer; without sudo, repeat the setup with --out DIR, and then run sh DIR/install.sh as root")
	}
	return content, nil
}

func asRoot(ctx context.Context, cmd *cobra.Command, argv ...string) *exec.Cmd {
	if os.Geteuid() != 0 {
		argv = append([]string{"sudo", "-p", "[sudo] password for %p, to install the timer: "}, argv...)
	}
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Stderr = cmd.ErrOrStderr()
	return c
}

func (st stage) path(name string) string { return filepath.Join(st.dir, filepath.FromSlash(name)) }

func (st stage) has(name string) bool {
	_, err := os.Stat(st.path(name))
	return err == nil
}

func (st stage) write(name string, content []byte) error {
	return durable.WriteFile(st.path(name), content, 0o600)
}

// config is the content of a YAML file.
type config map[string]any

// text returns a value as an operator would answer it, or "".
func (c config) text(key string) string {
	switch value := c[key].(type) {
	case nil:
		return ""
	case []any:
		items := make([]string, len(value))
		for i, item := range value {
			items[i] = fmt.Sprint(item)
		}
		return strings.Join(items, ",")
	default:
		return fmt.Sprint(value)
	}
}

// readConfig reads a YAML file, which need not exist.
func (st stage) readConfig(name string) (config, error) {
	c := config{}
	if !st.has(name) {
		return c, nil
	}
	err := configfile.Read(st.path(name), &c)
	return c, about(name, err)
}

// writeConfig sets values in a YAML file, and keeps its other entries.
func (st stage) writeConfig(name string, values map[string]any) error {
	text, err := configfile.With(st.path(name), values)
	if err != nil {
		return about(name, err)
	}
	return st.write(name, text)
}
