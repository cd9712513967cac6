package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/internal/notify"
	"redflag/node/identity"
	"redflag/packaging"
)

// The user and the paths that the unit of the standby names.
const (
	standbyUser       = "redflag-standby"
	standbyConfig     = "/etc/redflag/standby.yaml"
	standbyCredential = "/etc/redflag/standby.json" //nolint:gosec // the name of a file
	// untested ends the names of these files until a test mail has been accepted.
	untested = ".new"
)

func newStandbyService() *cobra.Command {
	return &cobra.Command{
		Use:   "install-service FILE",
		Short: "Run a standby notifier as a service on this server",
		Long: `Run a standby notifier as a service on this server. It mails the alerts while the computer with the
first notifier is off. redflag patches setup writes FILE, and prints the line that runs this command.

FILE has a viewer's credential and your mail password, but no signing key. The command moves both
to /etc/redflag, for the user redflag-standby alone, and deletes FILE. It sends a test mail as that
user, and starts redflag-standby.service. If the mail is not accepted, an earlier standby stays as it is.`,
		Example: "  redflag notify install-service standby.json",
		Args:    cli.ExactArgs("FILE"),
		RunE:    func(cmd *cobra.Command, args []string) error { return installStandby(cmd, args[0]) },
	}
}

func installStandby(cmd *cobra.Command, file string) error {
	ctx := cmd.Context()
	if err := mayInstallService("notify"); err != nil {
		return err
	}
	standby, err := readStandby(file)
	if err != nil {
		return err
	}
	if err := os.Remove(file); err != nil {
		return err
	}
	standby.Credential.Servers = append(standby.Credential.Servers, loopbackAPI()...)
	if err := ensureUnit(ctx, packaging.StandbyUnit); err != nil {
		return err
	}
	if err := ensureStandbyUser(ctx); err != nil {
		return err
	}
	defer func() { // after a success, both are gone already
		_ = os.Remove(standbyConfig + untested)
		_ = os.Remove(standbyCredential + untested)
	}()
	if err := writeStandby(ctx, standby); err != nil {
		return err
	}
	if err := testStandby(cmd); err != nil {
		return err
	}
	if err := startStandby(cmd, standby); err != nil {
		return err
	}
	return cli.Printf(cmd, standbyRunning, cli.Plain(strings.Join(standby.Config.Mail, ", ")), packaging.StandbyUnit)
}

const standbyRunning = `sent a test mail to %s: check that it arrives
The standby notifier is running as %s. It mails what the first notifier has not mailed within five minutes.
  next, on your own computer: redflag status
`

func readStandby(file string) (*cli.Standby, error) {
	const again = "run redflag patches setup on your own computer, and then the line that it prints"
	content, err := textfile.Read(file, textfile.MaxSize)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "cannot read the file of the standby: %v", err).WithHint(again)
	}
	var s cli.Standby
	err = json.Unmarshal(content, &s) // the error could quote the password
	isComplete := s.Credential.Key != nil && s.Config.For != "" && len(s.Config.Mail) > 0
	if err != nil || !isComplete {
		return nil, api.Errorf(api.CodeInvalid, "%s is not the file of a standby notifier", file).WithHint(again)
	}
	return &s, nil
}

// loopbackAPI returns the local address of this server's node, if it has one. Behind NAT, a server may not reach itself
// under its public name.
func loopbackAPI() []string {
	host, port, err := net.SplitHostPort(cli.Configured(serviceConfig, "api-listen"))
	if err != nil || !net.ParseIP(host).IsUnspecified() {
		return nil
	}
	return []string{"https://" + net.JoinHostPort("127.0.0.1", port)}
}

func ensureStandbyUser(ctx context.Context) error {
	if runProgram(ctx, "id", standbyUser) == nil {
		return nil
	}
	return runProgram(ctx, "useradd", "--system", "--user-group", "--no-create-home", "--home-dir", "/var/lib/"+standbyUser, "--shell", "/bin/false", standbyUser)
}

// writeStandby writes the untested files.
func writeStandby(ctx context.Context, s *cli.Standby) error {
	config, err := yaml.Marshal(s.Config)
	if err != nil {
		return err
	}
	if err := makeReadableDir(filepath.Dir(standbyConfig)); err != nil {
		return err
	}
	if err := durable.WriteFile(standbyConfig+untested, config, 0o600); err != nil {
		return err
	}
	if err := cli.WriteCredential(standbyCredential+untested, s.Credential); err != nil {
		return err
	}
	return runProgram(ctx, "chown", standbyUser, standbyConfig+untested, standbyCredential+untested)
}

// testStandby sends a test mail as the service would: as its user, with its files, and without the caller's environment.
func testStandby(cmd *cobra.Command) error {
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find own binary: %w", err)
	}
	test := exec.CommandContext(cmd.Context(), "runuser", "-u", standbyUser, "--", "env", "-i", packaging.ServicePath,
		binary, "notify", "--test", "--config", standbyConfig+untested, "--credential", standbyCredential+untested)
	test.Dir = "/"
	test.Stderr = cmd.ErrOrStderr()
	if err := test.Run(); err != nil {
		return api.Errorf(api.CodeUnavailable, "the standby was not installed, because the user %s cannot send a test mail from this server: %v", standbyUser, err).
			WithHint("on your own computer, name a mail server that this server can use: redflag patches setup --smtp URL; then run the line that it prints")
	}
	return nil
}

// startStandby puts the tested files in their place, and has the service run with them.
func startStandby(cmd *cobra.Command, s *cli.Standby) error {
	ctx := cmd.Context()
	before, _ := cli.ReadCredential(standbyCredential) // there is none the first time
	err := errors.Join(os.Rename(standbyCredential+untested, standbyCredential), os.Rename(standbyConfig+untested, standbyConfig))
	if err != nil {
		return err
	}
	if err := systemctl(ctx, "enable", packaging.StandbyUnit); err != nil { // this reloads the units too
		return err
	}
	if err := systemctl(ctx, "restart", packaging.StandbyUnit); err != nil {
		return err
	}
	if before.Key != nil && before.Key.Operator != s.Credential.Key.Operator {
		signOff(cmd, before, s.Credential)
	}
	return nil
}

// signOff keeps the cluster from missing the standby that has been replaced.
func signOff(cmd *cobra.Command, old, successor identity.Credential) {
	old.Authorities = successor.Authorities // which may have been rotated since
	client, err := cli.NewClient(old)
	if err == nil {
		err = notify.SignOff(cmd.Context(), client)
	}
	if api.CodeOf(err) == api.CodeUnauthenticated { // it is revoked already
		return
	}
	name := old.Key.Operator
	cli.Warn(cmd, "this standby replaces the one with the credential "+name+", which is still valid", "on your own computer: redflag operator revoke "+name)
}

func runProgram(ctx context.Context, name string, args ...string) error {
	output, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, bytes.TrimSpace(output))
	}
	return nil
}
