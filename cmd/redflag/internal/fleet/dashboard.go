package fleet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/patches"
	"redflag/node/dashboard"
	"redflag/node/web"
)

func newDashboardCommand() *cobra.Command {
	var listen, keysAt, role string
	var keyrings []string
	cmd := &cobra.Command{
		Use:     "dashboard",
		GroupID: "operate",
		Short:   "Make the dashboard available in a browser on this machine",
		Long: `Make the dashboard available in a browser on this machine.

The pages come from this binary, so that a stolen node cannot change them. The command forwards
their requests to a node that responds, and checks its certificate, which browsers do not accept.
Sign in with your credential file. The command runs until you stop it with Ctrl-C.

The Patches page can approve updates if this machine has the signing keys. This command then
checks and signs the set, as redflag patches approve does. The page asks for the passphrase each
time. The keys reach neither the browser nor a node.`,
		Example: "  redflag dashboard\n  redflag dashboard --listen 127.0.0.1:8080",
		Args:    cli.ExactArgs(),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			self, err := cli.Whoami(cmd, client)
			if err != nil {
				return err
			}
			if cmd.PostRun != nil { // refreshes the list of nodes, so that the loss of one does not end this command
				cmd.PostRun(cmd, nil)
				if client, err = cli.Connect(cmd); err != nil {
					return err
				}
			}
			l, err := (&net.ListenConfig{}).Listen(cmd.Context(), "tcp", listen)
			if err != nil && !cmd.Flag("listen").Changed { // another dashboard has the port, or the swarm of an agent
				l, err = (&net.ListenConfig{}).Listen(cmd.Context(), "tcp", "127.0.0.1:0")
			}
			if err != nil {
				return api.Errorf(api.CodeInvalid, "cannot listen: %v", err).WithHint("choose another address with --listen 127.0.0.1:PORT")
			}
			if ip, ok := l.Addr().(*net.TCPAddr); !ok || !ip.IP.IsLoopback() {
				return errors.Join(cli.Usagef("--listen %s is not a loopback address: without TLS, others could read what you see", listen), l.Close())
			}
			fmt.Fprintf(cmd.OutOrStdout(), "open http://%s/ and sign in as %s with %s\n", l.Addr(), self.ID, cmd.Flag("credential").Value)
			return serveDashboard(cmd.Context(), l, client, patches.Approver(client, keysAt, role, keyrings))
		}),
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:7422", "loopback address for the browser; if the default port is taken, a free one")
	cmd.Flags().StringVar(&keysAt, "keys", keys.DefaultDir(), "directory of the signing keys, for approving patches")
	cmd.Flags().StringVar(&role, "role", "", "delegated role to sign patch sets as (default: targets)")
	cmd.Flags().StringArrayVar(&keyrings, "keyring", nil, "file with the OpenPGP keys of a package source, for approving patches; may be repeated")
	cli.AddClientFlags(cmd)
	return cmd
}

// serveDashboard serves the pages on l until ctx ends, and forwards their requests to the API. The
// browser signs them, so that other programs on this machine cannot use the address.
func serveDashboard(ctx context.Context, l net.Listener, client *api.Client, prepare approvals.Prepare) error {
	mux := http.NewServeMux()
	mux.Handle("/v1/", nodeProxy{client})
	mux.Handle("/", dashboard.Handler())
	hosts := web.NewServer("", hclog.NewNullLogger(), func(string, int, time.Duration) {})
	mux.Handle(approvals.Prefix, approvals.Handler(ctx, hosts, client.Key, prepare))
	server := &http.Server{Handler: hosts.OnlyHosts(nil, mux), ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
