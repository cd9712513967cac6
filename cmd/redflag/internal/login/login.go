package login

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
)

func newLoginCommand() *cobra.Command {
	var noBrowser bool
	cmd := &cobra.Command{
		Use:   "login",
		Short: "Sign in with your company's account (SSO), or as a CI job",
		Long: `Sign in with your company's account (single sign-on), or as a CI job.

This needs the credential file that your admin has written with redflag provider set. The command
opens the identity provider's page in your browser, and registers a key that the other commands
use until the session ends. Without a browser, as over SSH, open the printed address on any
computer, and paste back the address at which the browser ends.

In a job of GitHub Actions the command fetches the job's token, and later commands renew the
session by themselves. In one of GitLab it reads the token from REDFLAG_ID_TOKEN.`,
		Example: "  redflag login\n  redflag login --no-browser --credential company.json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, client, err := connect(cmd)
			if err != nil {
				return err
			}
			var self api.Whoami
			if at.Kind == api.ProviderPeople {
				self, err = Ask(cmd, client, at, !noBrowser, func() string { return "" })
			} else {
				self, err = cli.SignInAsJob(cmd.Context(), client, at)
			}
			if err != nil {
				return err
			}
			return cli.Print(cmd, self, func(self api.Whoami) error { return cli.Printf(cmd, "%s\n", describe(&self)) })
		},
	}
	cmd.Flags().BoolVar(&noBrowser, "no-browser", false, "print the identity provider's address instead of opening it")
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cmd)
	return cmd
}

func describe(self *api.Whoami) string {
	agents := "all agents"
	if self.Scope != nil {
		agents = self.Scope.String()
	}
	return fmt.Sprintf("signed in as %s until %s, with the role %s for %s", self.ID, cli.Stamp(self.ExpiresAt), self.Role, agents)
}

func newLogoutCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "logout",
		Short:   "End the session of redflag login",
		Example: "  redflag logout",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, _, err := connect(cmd)
			if err != nil {
				return err
			}
			err = cli.Do(cmd, http.MethodDelete, "/v1/sign-in", nil, nil)
			cmd.PostRun = nil // it would use the key
			if err := cli.ForgetSession(at); err != nil {
				return err
			}
			if err != nil && api.CodeOf(err) != api.CodeUnauthenticated { // such a session has ended already
				cli.Warn(cmd, "you are signed out on this computer, but the cluster did not confirm the logout, so your session may stay valid until it expires: "+err.Error(),
					"if somebody may have copied your saved session from this computer, ask an admin to end it with: redflag operator revoke NAME")
			}
			return cli.Printf(cmd, "signed out of RedFlag (identity provider \"%s\")\n", at.Provider)
		},
	}
	cli.AddClientFlags(cmd)
	return cmd
}

// connect is Connect for a command that needs a provider.
func connect(cmd *cobra.Command) (*identity.SignIn, *api.Client, error) {
	at, client, err := Connect(cmd)
	if api.CodeOf(err) == api.CodeUnauthenticated || (err == nil && at == nil) {
		err = api.Errorf(api.CodeInvalid, "%s is missing, or is not a file for signing in with single sign-on (SSO)", cmd.Flag("credential").Value).
			WithHint("ask an admin for the sign-in file (created by redflag provider set --out), and pass it with --credential. If you have a credential file with your own secret key, you do not need to log in")
	}
	return at, client, err
}

// Connect returns where the users of the credential file sign in, and a client without a key. Both are nil if the file
// has a key of its own.
func Connect(cmd *cobra.Command) (*identity.SignIn, *api.Client, error) {
	cred, err := cli.ReadCredential(cmd.Flag("credential").Value.String())
	if err != nil || cred.SignIn == nil {
		return nil, nil, err
	}
	client, err := cli.ConnectWith(cmd, cred)
	return cred.SignIn, client, err
}
