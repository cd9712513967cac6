package agent

import (
	"context"
	"errors"
	"slices"

	"redflag/agent/cluster/identity"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/net/meter"
	"redflag/trust/pki"
)

// Enrol enrols the machine without running the agent, and returns its identity. fresh is false if
// the machine was already a member of the token's cluster; in that case its agent may be running.
func (a *Agent) Enrol(ctx context.Context) (id pki.Identity, fresh bool, err error) {
	creds, err := identity.Load(a.cfg.DataDir)
	if err == nil {
		return creds.Identity(), false, a.checkCluster(creds)
	}
	if !errors.Is(err, pki.ErrNotEnrolled) {
		return id, false, err
	}
	unlock, err := lockDir(a.cfg.DataDir)
	if err != nil {
		return id, false, err
	}
	defer unlock()
	if creds, err = a.openIdentity(ctx); err != nil {
		return id, false, err
	}
	return creds.Identity(), true, nil
}

// openIdentity returns the machine's credentials, and enrols it first if necessary.
func (a *Agent) openIdentity(ctx context.Context) (*pki.Credentials, error) {
	if err := durable.UseFormat(a.cfg.DataDir, "data directory", dataFormat); err != nil {
		return nil, err
	}
	return identity.Open(ctx, a.identityConfig())
}

func (a *Agent) identityConfig() identity.Config {
	return identity.Config{
		DataDir: a.cfg.DataDir, ID: a.cfg.ID, Region: a.cfg.Region, Labels: a.cfg.Labels,
		Nodes: a.cfg.Nodes, Token: a.cfg.Token, RootFile: a.cfg.RootFile, Sockets: a.meter.Network(meter.Polls), Logger: a.log,
	}
}

// checkCluster returns an error if the token and the credentials belong to different clusters.
func (a *Agent) checkCluster(creds *pki.Credentials) error {
	token, err := pki.ParseRegistrationToken(a.cfg.Token)
	if err != nil {
		return err
	}
	trusted, err := pki.Bundle(creds.Authorities())
	if err != nil || slices.ContainsFunc(trusted, func(ca pki.AuthorityInfo) bool { return ca.Key.Equal(token.CA) }) {
		return err
	}
	return api.Errorf(api.CodeConflict, "this machine is enrolled as %s with a CA that differs from the token's", creds.Identity().ID).
		WithHint("to leave that cluster, stop the agent and run: redflag agent reset-identity --data-dir %s", a.cfg.DataDir)
}
