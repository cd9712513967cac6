package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
	"redflag/node/identity"
	"redflag/node/replica"
	"redflag/node/snapshots"
	"redflag/trust/pki"
)

// checkMembership returns an error if the node would create a cluster by mistake, or stay in another one than its
// configuration names.
func (n *Node) checkMembership(ctx context.Context) error {
	creds, err := pki.LoadCredentials(n.cfg.path("identity"))
	if errors.Is(err, pki.ErrNotEnrolled) {
		if err := n.cfg.checkFirstStart(); err != nil {
			return err
		}
	}
	if err != nil {
		return nil //nolint:nilerr // Ensure discards an unfinished identity, and reports a damaged one
	}
	id := n.cfg.storedIdentity(n.meter.Network(meter.Cluster))
	doubt, refusal := id.CheckCluster(ctx, creds)
	if refusal != nil {
		return refusal
	}
	doubt = cmp.Or(doubt, id.CheckToken(creds))
	if doubt != nil {
		n.log.Warn("the node stays in its cluster, although its configuration may name another", telemetry.KeyError, doubt.Message, "next", doubt.Hint)
	}
	return nil
}

// migrateState migrates a replicated state from before the last release, or returns an error that says what the
// operator must do. It must run before anything else writes to the data directory.
func (n *Node) migrateState() error {
	if err := durable.CheckFormat(n.cfg.DataDir, "data directory", replica.DataFormat); err != nil {
		return err
	}
	creds, err := pki.LoadCredentials(n.cfg.path("identity"))
	if err != nil {
		return nil //nolint:nilerr // Ensure reports a damaged identity, and a node without one has no state that it may use
	}
	return snapshots.Migrate(n.cfg.DataDir, creds.Identity().ID, n.log)
}

// checkFirstStart returns an error if a node that is not enrolled can neither join a cluster nor create one.
func (c Config) checkFirstStart() *api.Error {
	joinsAnother := slices.ContainsFunc(c.Join, func(addr string) bool { return addr != c.meshAddr() })
	switch {
	case len(c.Join) > 0 && !joinsAnother:
		return api.Errorf(api.CodeConflict, "this node was part of a cluster, because --join names the node itself, but its data is missing in %s", c.DataDir).
			WithHint(`if other nodes are running, remove this one with redflag nodes remove %s, and pass --join with one of them and a new token; `+
				`otherwise restore a backup with redflag restore; to create a new cluster, pass --join ""`, c.ID)
	case joinsAnother && c.JoinToken == "":
		return api.Errorf(api.CodeInvalid, "a node needs an enrolment token to join a cluster").
			WithHint("create one with redflag token create --kind node, and pass it with --token")
	case !joinsAnother && c.JoinToken != "" && !c.isTrial():
		return api.Errorf(api.CodeInvalid, "this node has a token but no --join, so it would create a second cluster").
			WithHint("add --join with the mesh address of a running node; to create a cluster, remove --token and unset REDFLAG_TOKEN")
	}
	return nil
}

// isTrial reports whether the node listens on loopback. The shell of such a trial may still have the token of the last one.
func (c Config) isTrial() bool {
	host, _, _ := net.SplitHostPort(c.MeshListen)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// meshAddr returns the configured mesh address for other machines. Its port may be 0.
func (c Config) meshAddr() string { return cmp.Or(c.MeshAdvertise, c.MeshListen) }

// storedIdentity returns the node's identity for the checks before its start.
func (c Config) storedIdentity(network sockets.Network) *identity.Identity {
	return identity.New(identity.Config{
		Self:        replica.Self{ID: c.ID, Region: c.Region, DataDir: c.DataDir, MeshAddr: c.meshAddr()},
		RaftTimeout: c.RaftTimeout, NonVoter: c.NonVoter, Join: c.Join, JoinToken: c.JoinToken, Sockets: network, Logger: c.Logger,
	})
}
