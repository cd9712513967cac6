package fleet

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/login"
	"redflag/cmd/redflag/internal/patches"
	"redflag/node/dashboard"
	"redflag/node/identity"
	"redflag/node/web"
)

func newDashboardCommand() *cobra.Command {
	var listen, keysAt, role string
	var keyrings []string
	cmd := &cobra.Command{
		Use:   "dashboard",
		Short: "Use RedFlag in a browser",
		Long: `Make the dashboard available in a browser on this machine.

The pages come from this binary, so that a stolen node cannot change them. The command forwards
their requests to a node that responds, and checks its certificate, which browsers do not accept.
The command runs until you stop it with Ctrl-C.

Open the link that the command prints: it signs you in with your credential file. A link works
once, within 5 minutes, so do not share it. After 15 minutes without input the dashboard locks.
Press Enter in the terminal for a new link. If the credential file is one for redflag login, you
sign in and unlock at your identity provider instead.

The Patches page can approve updates if this machine has the signing keys. This command then
checks and signs the set, as redflag patches approve does. The page asks for the passphrase each
time. The keys reach neither the browser nor a node.`,
		Example: "  redflag dashboard\n  redflag dashboard --listen 127.0.0.1:8080",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			at, stranger, err := login.Connect(cmd)
			if err != nil {
				return err
			}
			l, err := listenLocally(cmd, listen)
			if err != nil {
				return err
			}
			defer l.Close()
			d := &localDashboard{cmd: cmd, address: "http://" + l.Addr().String() + "/", keysAt: keysAt, at: at, stranger: stranger}
			d.prepare = d.lendingKeyboard(patches.Approver(d.client.Load, keysAt, role, keyrings, cmd.ErrOrStderr()))
			if err := d.start(); err != nil {
				return err
			}
			return d.serve(cmd.Context(), l)
		},
	}
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:7422", "loopback address on which to serve the dashboard; if the default port is taken, a free port is used")
	cmd.Flags().StringVar(&keysAt, "keys", keys.DefaultDir(), "directory of the signing keys, for approving patches and adding machines")
	cmd.Flags().StringVar(&role, "role", "", "delegated role to sign patch sets as (default: targets)")
	cmd.Flags().StringArrayVar(&keyrings, "keyring", nil, "file with the OpenPGP keys of a repository, for approving patches; may be repeated")
	cli.AddClientFlags(cmd)
	return cmd
}

// listenLocally opens the port for the browser.
func listenLocally(cmd *cobra.Command, address string) (net.Listener, error) {
	l, err := (&net.ListenConfig{}).Listen(cmd.Context(), "tcp", address)
	if err != nil && !cmd.Flag("listen").Changed { // another dashboard has the port, or the swarm of an agent
		l, err = (&net.ListenConfig{}).Listen(cmd.Context(), "tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the dashboard was not started, because it cannot listen on its address: %v", err).WithHint("choose another address with --listen 127.0.0.1:PORT")
	}
	if ip, ok := l.Addr().(*net.TCPAddr); !ok || !ip.IP.IsLoopback() {
		return nil, errors.Join(cli.Usagef("--listen %s is not a loopback address, so the dashboard was not started: it does not use TLS, and others on the network could read its traffic\n  next: use --listen 127.0.0.1:PORT", address), l.Close())
	}
	return l, nil
}

// localDashboard serves the pages, and forwards their requests to the API. The browser signs them, so that other
// programs on this machine cannot use the address.
type localDashboard struct {
	cmd     *cobra.Command
	address string
	keysAt  string
	prepare approvals.Prepare
	// at and stranger, a client without a key, are nil unless the operator signs in at a provider.
	at       *identity.SignIn
	stranger *api.Client

	client atomic.Pointer[api.Client] // has the operator's key, which a sign-in replaces
	code   oneTimeCode
	signIn signInState

	// These are for a sign-in with the credential file.
	operator      string
	keyboard      *os.File   // nil unless standard input is a terminal
	keyboardInUse sync.Mutex // held by the reader of the keyboard
}

// localAPI writes the answers of this process.
var localAPI = web.NewServer("", hclog.NewNullLogger(), func(string, int, time.Duration) {})

// start connects to the cluster, after a sign-in if that is needed, and says where the pages are.
func (d *localDashboard) start() error {
	self, err := d.connect()
	if d.at != nil {
		return d.startSession(err)
	}
	if err != nil {
		return err
	}
	d.operator = self.ID
	d.keyboard = cli.Keyboard(d.cmd.InOrStdin())
	if d.keyboard != nil {
		cli.PressedEnter(d.keyboard) // an earlier Enter would replace the first link at once
	}
	return d.printLink()
}

// connect makes the client for the present key of the credential.
func (d *localDashboard) connect() (self api.Whoami, _ error) {
	client, err := cli.Connect(d.cmd)
	if err != nil {
		return self, err
	}
	if self, err = cli.Whoami(d.cmd, client); err != nil {
		return self, err
	}
	if d.cmd.PostRun != nil { // refreshes the list of nodes, so that the loss of one does not end this command
		d.cmd.PostRun(d.cmd, nil)
		if client, err = cli.Connect(d.cmd); err != nil {
			return self, err
		}
	}
	d.client.Store(client)
	return self, nil
}

// enrolmentLine writes the line for a token. It needs no signature, because it changes nothing, and the only secret in
// its answer is the caller's own token.
func (d *localDashboard) enrolmentLine(r *http.Request) (any, error) {
	var req struct {
		Token   string           `json:"token"`
		Contact api.EnrolContact `json:"contact"`
	}
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil { // web.Body would refuse the fields of a newer node
		return nil, api.Errorf(api.CodeInvalid, "cannot create the enrolment command, because the browser sent an invalid request: %v", err)
	}
	return keys.LineFor(d.cmd, d.keysAt, req.Token, req.Contact)
}

// serve serves on l until ctx ends.
func (d *localDashboard) serve(ctx context.Context, l net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	approver, awaitFixes := approvals.Handler(ctx, localAPI, func() *api.OperatorKey { return d.client.Load().Key }, d.prepare)
	defer awaitFixes()
	defer cancel()
	mux := http.NewServeMux()
	mux.HandleFunc("/v1/", func(w http.ResponseWriter, r *http.Request) { nodeProxy{d.client.Load()}.ServeHTTP(w, r) })
	mux.Handle(approvals.Prefix, approver)
	mux.Handle("POST /local/enrolment-line", localAPI.Serve(web.MaxSmallBody, d.enrolmentLine))
	mux.Handle("/", dashboard.Handler())
	d.addSignInRoutes(ctx, mux)
	server := &http.Server{Handler: localAPI.OnlyHosts(nil, mux), ReadHeaderTimeout: 10 * time.Second}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if d.keyboard != nil {
		go d.printLinksOnEnter(ctx)
	}
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
