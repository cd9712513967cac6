package identity

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/trust/pki"
)

// joinPatiently repeats Join until the node is enrolled or ctx ends. It returns an error if
// the cluster refuses the node.
func (i *Identity) joinPatiently(ctx context.Context) error {
	ctx = api.WithCorrelation(ctx, "")
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		err := i.Join(ctx)
		switch api.CodeOf(err) {
		case api.CodeUnavailable, api.CodeIndeterminate, api.CodeRateLimited, api.CodeBehind:
			telemetry.For(ctx, i.log).Warn("node has not joined yet", telemetry.KeyError, err.Error(), "retry_in", wait.String())
		default:
			return err
		}
		if !backoff.Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

// Join enrols this node at the first configured node that answers, and stores its identity.
// The mesh port must be open, because that node connects to it. Join can be repeated.
func (i *Identity) Join(ctx context.Context) error {
	if err := i.discardPartialBootstrap(); err != nil {
		return err
	}
	token, err := pki.ParseRegistrationToken(i.cfg.JoinToken)
	if err != nil {
		return err
	}
	bundle, _ := os.ReadFile(i.cfg.Path("identity", "ca.pem")) // only a node that has lost a part of its identity has one
	if err := i.checkNoState(); err != nil && !hasAuthority(bundle, token.CA) {
		return err
	}
	client, err := i.joinClient(token)
	if err != nil {
		return err
	}
	csr, _, err := i.newCSR()
	if err != nil {
		return err
	}
	req := api.EnrolNodeRequest{
		TokenID: token.ID, Secret: token.Secret, NodeID: i.cfg.ID, Region: i.cfg.Region, MeshAddr: i.cfg.MeshAddr, NonVoter: i.cfg.NonVoter, CSR: csr, Level: state.Level,
	}
	var resp api.EnrolNodeResponse
	if err := client.Do(ctx, http.MethodPost, "/v1/enrol/node", req, &resp); err != nil {
		return fmt.Errorf("join: %w", err)
	}
	if err := i.savePeers(resp.Nodes); err != nil {
		return err
	}
	return i.saveIdentity(resp.Certificate, resp.Authorities, resp.SealingKey)
}

// joinClient returns a client of the configured nodes that trusts only the token's CA.
func (i *Identity) joinClient(token pki.RegistrationToken) (*api.Client, error) {
	roots, err := pki.TrustAnchor(token.CA)
	if err != nil {
		return nil, err
	}
	client := api.MemberClient(&http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return sockets.Dial(ctx, i.cfg.Sockets, &net.Dialer{}, network, addr)
		},
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: roots, ServerName: pki.NodeServerName, MinVersion: tls.VersionTLS13},
	}})
	for _, addr := range i.othersToJoin() {
		client.Servers = append(client.Servers, "https://"+addr)
	}
	return client, nil
}

// othersToJoin returns the configured addresses without this node's own.
func (i *Identity) othersToJoin() []string {
	return slices.DeleteFunc(slices.Clone(i.cfg.Join), func(addr string) bool { return addr == i.cfg.MeshAddr })
}

// savePeers writes the addresses of the cluster's nodes to peers.json. The node needs them
// after a restart as long as its Raft log does not contain them.
func (i *Identity) savePeers(nodes []api.NodeAddr) error {
	return durable.WriteJSON(i.cfg.Path("peers.json"), nodes)
}

// FirstNodes returns the mesh addresses from the configuration and from savePeers.
func (i *Identity) FirstNodes() []string {
	return append(i.othersToJoin(), i.savedPeers()...)
}

// savedPeers returns the addresses that savePeers has written.
func (i *Identity) savedPeers() (addrs []string) {
	var nodes []api.NodeAddr
	if b, err := os.ReadFile(i.cfg.Path("peers.json")); err == nil && json.Unmarshal(b, &nodes) == nil {
		for _, p := range nodes {
			addrs = append(addrs, p.Addr)
		}
	}
	return addrs
}
