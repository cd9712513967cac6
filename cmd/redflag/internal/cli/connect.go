package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/internal/net/outbound"
	"redflag/internal/net/sockets"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// AddClientFlags adds the flags that Connect needs.
func AddClientFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().String("credential", DefaultCredential(), "credential file; the first node writes one to operator.json in its data directory")
	cmd.PersistentFlags().StringSlice("server", nil, "API address to use instead of those in the credential, http(s)://host:port")
}

// ConfigDir returns the directory of the operator's credential and keys.
func ConfigDir() string {
	dir, err := os.UserConfigDir()
	if err != nil {
		return ".redflag"
	}
	return filepath.Join(dir, "redflag")
}

// DefaultCredential returns the default of --credential.
func DefaultCredential() string { return filepath.Join(ConfigDir(), "operator.json") }

type socketsKey struct{}

// WithSockets makes the commands that run with the result reach nodes through network, unless that is nil.
func WithSockets(ctx context.Context, network sockets.Network) context.Context {
	return context.WithValue(ctx, socketsKey{}, network)
}

// Sockets returns the network of WithSockets, or nil.
func Sockets(cmd *cobra.Command) sockets.Network {
	network, _ := cmd.Context().Value(socketsKey{}).(sockets.Network)
	return network
}

// Connect returns a client for the cluster that the flags name.
func Connect(cmd *cobra.Command) (*api.Client, error) {
	path, _ := cmd.Flags().GetString("credential")
	cred, err := ReadCredential(path)
	if err != nil {
		return nil, err
	}
	if cred.SignIn == nil {
		return ConnectWith(cmd, cred)
	}
	session, err := ReadSession(cred.SignIn)
	if err != nil {
		return nil, err
	}
	cred.Key = session.Key
	client, err := ConnectWith(cmd, cred)
	if err == nil && renewable(cred.SignIn) {
		keepSignedIn(client, cred.SignIn, session)
	}
	return client, err
}

// ConnectWith is ClientFor with the nodes that earlier commands have learned of.
func ConnectWith(cmd *cobra.Command, cred identity.Credential) (*api.Client, error) {
	known := ServersFor(cred)
	if known == nil || cmd.Flags().Changed("server") {
		return ClientFor(cmd, cred)
	}
	cred.Servers = known.Known
	client, err := ClientFor(cmd, cred)
	cmd.PostRun = func(cmd *cobra.Command, _ []string) { known.refresh(cmd.Context(), client) }
	return client, err
}

// ClientFor returns a client that uses cred, for the servers in cred or in --server.
func ClientFor(cmd *cobra.Command, cred identity.Credential) (*api.Client, error) {
	if servers, _ := cmd.Flags().GetStringSlice("server"); len(servers) > 0 {
		cred.Servers = servers
	}
	cred.Servers = slices.Clone(cred.Servers)
	for i, s := range cred.Servers {
		cred.Servers[i] = strings.TrimRight(s, "/") // browsers add a slash, which would change the signed path
		if !isServer(s) {
			return nil, api.Errorf(api.CodeInvalid, "%.80q is not the address of a node's API", s).
				WithHint("use https://HOST:7421, or http://127.0.0.1:7421 on the node itself")
		}
	}
	client, err := newClient(cred, Sockets(cmd))
	if err != nil {
		return nil, err
	}
	var printed sync.Map // a command that repeats its request prints each warning once
	client.OnWarning = func(text string) {
		if _, known := printed.LoadOrStore(text, true); !known {
			PrintWarning(cmd, text)
		}
	}
	return client, nil
}

// isServer reports whether s is the base URL of a server.
func isServer(s string) bool {
	u, err := url.Parse(s)
	return err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != ""
}

// NewClient returns a client for the servers in a credential.
func NewClient(cred identity.Credential) (*api.Client, error) { return newClient(cred, nil) }

func newClient(cred identity.Credential, network sockets.Network) (*api.Client, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12} // a reverse proxy may offer no more
	if cred.Authorities != "" {
		conf.MinVersion = tls.VersionTLS13
		conf.RootCAs, conf.ServerName = x509.NewCertPool(), pki.NodeServerName
		if !conf.RootCAs.AppendCertsFromPEM([]byte(cred.Authorities)) {
			return nil, api.Errorf(api.CodeInvalid, "the credential file is damaged: its field \"authorities\" contains no CA certificate").
				WithHint("copy the file again from its source")
		}
	}
	patience := outbound.DefaultPatience
	if len(cred.Servers) > 1 {
		patience = 5 * time.Second // after this time, the next server is tried
	}
	check := &floorCheck{next: &http.Transport{
		DialContext:     (&outbound.Dialer{Uploads: true, Sockets: network, Patience: func(string) time.Duration { return patience }}).DialContext,
		TLSClientConfig: conf, TLSHandshakeTimeout: patience, ResponseHeaderTimeout: 2 * time.Minute,
	}}
	check.client = &api.Client{
		Servers: cred.Servers, Key: cred.Key, Bearer: cred.Token,
		// This bounds the wait for an answer, not the time that an upload takes.
		Timeout: 30 * time.Second,
		HTTP:    &http.Client{Transport: check},
	}
	return check.client, nil
}
