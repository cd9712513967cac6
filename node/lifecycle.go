package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/migrate"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/archives"
	"redflag/internal/net/meter"
	"redflag/node/access"
	"redflag/node/agents"
	"redflag/node/commandarchive"
	"redflag/node/events"
	"redflag/node/health"
	"redflag/node/identity"
	"redflag/node/images"
	"redflag/node/leader"
	"redflag/node/logs"
	"redflag/node/members"
	"redflag/node/mesh"
	"redflag/node/metadata"
	"redflag/node/metrics"
	"redflag/node/mirror"
	"redflag/node/missing"
	"redflag/node/nodes"
	"redflag/node/payloads"
	"redflag/node/polls"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/rollouts"
	"redflag/node/settings"
	"redflag/node/signin"
	"redflag/node/sites"
	"redflag/node/snapshots"
	"redflag/node/swarms"
	"redflag/node/web"
	"redflag/p2p"
	"redflag/regions/gossip"
	"redflag/trust/pki"
)

const (
	// shutdownTimeout bounds each step of a clean shutdown.
	shutdownTimeout = 5 * time.Second
	// leaveTimeout is how long a stopping node tries to tell the other nodes by gossip; they
	// may be stopped too.
	leaveTimeout = time.Second
)

// serveUntil starts the parts in the order of their dependencies, and stops them in reverse
// order when ctx ends: first the HTTP servers, then the swarm, then gossip, which tells the
// other nodes, then Raft, which transfers the leadership. The mesh port stops last, because
// all other parts communicate through it.
func (n *Node) serveUntil(ctx context.Context, meshLn, apiLn net.Listener, b *identity.Bootstrap) (err error) {
	n.port = mesh.New(meshLn, n.identity.Credentials(), n.log.Named("mesh"))
	n.port.Sockets = n.meter.Network(meter.Cluster)
	n.port.Nodes = n.nodeAddresses
	n.http = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return n.port.Dial(ctx, addr, pki.ALPNHTTP)
		},
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute,
	}}
	meshCtx, stopMesh := context.WithCancel(context.WithoutCancel(ctx))
	var meshGroup errgroup.Group
	meshGroup.Go(func() error { return n.port.Run(meshCtx) })
	defer func() {
		stopMesh()
		err = errors.Join(err, meshGroup.Wait())
	}()

	if b == nil {
		if err := n.identity.CheckRaftTimeout(ctx, nodes.Dialer(n.http)); err != nil {
			return err
		}
	}
	lines, err := logs.Open(ctx, n.self, n.cfg.LogOutput, n.log)
	if err != nil {
		return err
	}
	defer n.closing(ctx, "logs", func(context.Context) error { return lines.Close() })
	cluster, err := n.openCluster(ctx, b)
	if err != nil {
		return err
	}
	defer n.closing(ctx, "cluster", cluster.Close)
	history, err := commandarchive.Open(ctx, n.self.Path("archive"), n.log)
	if err != nil {
		return err
	}
	defer n.closing(ctx, "archive", func(context.Context) error { return history.Close() })
	g, err := n.openGossip() //nolint:contextcheck // gossip resolves names within bounds of its own
	if err != nil {
		return err
	}
	defer n.closing(ctx, "gossip", func(context.Context) error { return errors.Join(g.Leave(leaveTimeout), g.Close()) })
	n.compose(g, lines, history)
	observed, err := n.openObservations(ctx)
	if err != nil {
		return err
	}
	defer n.closing(ctx, "observations", func(context.Context) error { return observed.Close() })
	if err := n.presence.Load(); err != nil {
		n.log.Warn("agents look silent until their next polls", telemetry.KeyError, err)
	}
	defer n.closing(ctx, "presence", func(context.Context) error { return n.presence.Save() })
	if err := n.openSwarm(); err != nil {
		return err
	}
	defer n.closing(ctx, "swarm", func(context.Context) error { return n.payloads.Close() })
	if err := n.mirror.Open(); err != nil {
		return err
	}
	defer n.closing(ctx, "mirror", func(context.Context) error { return n.mirror.Close() })

	if b != nil {
		if err := n.identity.CommitBootstrap(ctx, n.replica, b); err != nil {
			return err
		}
	}
	if err := errors.Join(n.identity.UpdateCredential(), n.identity.WriteRuntime()); err != nil {
		return err
	}
	n.log.Info("node started", "mesh", n.self.MeshAddr, "api", n.apiURL, "version", n.cfg.Version)
	if len(n.cfg.Join) == 0 && len(n.replica.State().Nodes()) > 1 {
		n.log.Warn("no node to join is configured: if this node loses its data, it creates a second cluster", "next", "start it with --join and the address of any node, or repeat redflag node install-service")
	}
	return n.runParts(ctx, apiLn)
}

// closing runs one step of the shutdown within shutdownTimeout, and logs its error.
func (n *Node) closing(ctx context.Context, part string, f func(context.Context) error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := f(ctx); err != nil {
		n.log.Warn("part not stopped cleanly", "part", part, telemetry.KeyError, err)
	}
}

func (n *Node) openCluster(ctx context.Context, b *identity.Bootstrap) (*consensus.Cluster, error) {
	cluster, err := consensus.Open(consensus.Config{ //nolint:contextcheck // it runs until Close, not until ctx ends
		NodeID: n.cfg.ID, Addr: n.self.MeshAddr, Dir: n.self.Path("cluster"),
		Listener: n.port.Listener(pki.ALPNRaft), Dial: n.port.DialRaft, Forward: nodes.Forward(n.http),
		Timeout: n.cfg.RaftTimeout, Logger: n.log.Named("consensus"), Ended: n.metrics.Ended, Address: n.aliveAt,
		Sign: n.identity.Credentials().Sign, SuperviseEvery: n.self.Pause(n.cfg.RaftTimeout), Now: n.cfg.leaderClock,
		DowngradeFile: n.self.Path(snapshots.DowngradeFile), KeepFree: replica.MinDiskFree,
		// This log line makes a request traceable on every node that applies its change.
		// Raft waits for the callback, so it must not do more.
		Applied: func(index uint64, what, correlation string) {
			n.log.Info("change applied", telemetry.KeyCorrelation, correlation, "change", what, "index", index)
		},
	})
	if err != nil {
		return nil, fmt.Errorf("open cluster state: %w", migrate.Explain(err, n.cfg.ID, n.cfg.DataDir))
	}
	n.cluster.Store(cluster)
	n.replica = &replica.Replica{Self: n.self, Cluster: cluster, Export: n.export}
	// n.replica.State() must be called each time: restoring a snapshot replaces the state.
	n.identity.Credentials().SetRevoked(func(keyID string) bool { return n.replica.State().Revoked(keyID) })
	n.port.SpareLinks(func(id string) bool {
		other, _ := n.replica.State().Node(id)
		return other.NonVoter
	})
	n.port.Admit(members.Enrolled(n.replica))
	if b == nil {
		return cluster, nil
	}
	if err := cluster.Bootstrap(); err != nil {
		n.closing(ctx, "cluster", cluster.Close)
		return nil, fmt.Errorf("bootstrap cluster: %w", err)
	}
	return cluster, nil
}

// aliveAt returns the address at which gossip sees a node alive, or "".
func (n *Node) aliveAt(id string) string {
	if g := n.gossip.Load(); g != nil {
		for _, m := range g.Members() {
			if m.ID == id && m.Alive {
				return m.MeshAddr
			}
		}
	}
	return ""
}

func (n *Node) openGossip() (*gossip.Gossip, error) {
	self := gossip.Member{ID: n.cfg.ID, Region: n.cfg.Region, MeshAddr: n.self.MeshAddr, Version: n.cfg.Version, Started: n.startedAt.UnixMilli(), Alive: true}
	if !n.cfg.apiIsLoopback() {
		self.API = strings.TrimPrefix(n.apiURL, "https://")
	}
	g, err := gossip.Start(gossip.Config{
		Self: self, Vouches: n.replica.Cluster.Vouches,
		Listener: n.port.Listener(pki.ALPNGossip), Dial: n.port.Dialer(pki.ALPNGossip), Logger: n.log.Named("gossip"),
	})
	if err != nil {
		return nil, err
	}
	n.gossip.Store(g)
	return g, nil
}

// compose creates the parts in the order of their dependencies. It starts none of them.
func (n *Node) compose(g *gossip.Gossip, lines *logs.Storage, history *commandarchive.Archive) {
	guesses := &web.Guesses{}
	n.audit = access.NewAudit(n.replica, n.log)
	n.nodes = nodes.New(nodes.Config{
		Self: api.Node{
			ID: n.self.ID, Region: n.self.Region, MeshAddr: n.self.MeshAddr, KeyID: n.identity.Credentials().KeyID(), NonVoter: n.cfg.NonVoter,
			Machine: n.cfg.Machine,
		},
		Replica: n.replica, Gossip: g, HTTP: n.http, FirstNodes: n.identity.FirstNodes, Audit: n.audit, Logger: n.log,
	})
	n.presence = presence.New(n.replica, n.nodes, n.log)
	n.metadata = metadata.New(n.replica, n.identity.SealingKeys().Sealer, n.presence, n.log)
	n.sites = sites.New(sites.Config{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Metadata: n.metadata, Meter: n.meter, NonVoter: n.cfg.NonVoter,
		Current: n.hasObservations, Clock: n.cfg.Clock, Logger: n.log,
	})
	n.nodes.Behind, n.nodes.CheckOwnVote = n.sites.Behind, n.sites.CheckOwnVote
	n.guard = access.NewGuard(access.Config{
		Replica: n.replica, Web: n.web, Audit: n.audit, SealingKey: n.sealingKey, Guesses: guesses, Logger: n.log,
	})
	n.signIn = signin.New(signin.Config{
		Replica: n.replica, Nodes: n.nodes, Guard: n.guard, Audit: n.audit, Guesses: guesses, Sign: n.identity.Credentials().Sign, Logger: n.log,
	})
	n.members = members.New(members.Config{
		Replica: n.replica, Nodes: n.nodes, Guard: n.guard, Audit: n.audit, Guesses: guesses, Port: n.port, Identity: n.identity, Logger: n.log,
		Binaries: members.Binaries{Dir: filepath.Join(n.cfg.DataDir, "binaries"), RateLimits: n.rateLimits}, CheckNewVoter: n.sites.CheckNewVoter,
	})
	n.port.OfferRoots(n.metadata.RootForStrangers)
	n.search = missing.New(missing.Config{Replica: n.replica, Nodes: n.nodes, RateLimits: n.rateLimits, Logger: n.log})
	n.payloads = payloads.New(payloads.Config{
		Replica: n.replica, Nodes: n.nodes, Metadata: n.metadata, Audit: n.audit, Search: n.search,
		RateLimits: n.rateLimits, PlainListen: n.cfg.PlainListen, Reachable: n.reachable, Logger: n.log,
	})
	n.mirror = mirror.New(mirror.Config{
		Replica: n.replica, Nodes: n.nodes, Payloads: n.payloads, Search: n.search, Meter: n.meter,
		Dial:       func(ctx context.Context, addr string) (net.Conn, error) { return n.port.Dial(ctx, addr, pki.ALPNHTTP) },
		RateLimits: n.rateLimits, Logger: n.log,
	})
	n.images = images.New(images.Config{Replica: n.replica, Nodes: n.nodes, Metadata: n.metadata, Mirror: n.mirror, Search: n.search, Logger: n.log})
	n.mirror.ServePublished(n.images.Published)
	n.swarms = swarms.New(swarms.Config{
		Replica: n.replica, Nodes: n.nodes, Payloads: n.payloads, Mirror: n.mirror, Search: n.search, Members: n.tracker, Sites: n.sites, Meter: n.meter,
		RateLimits: n.rateLimits, Logger: n.log,
	})
	n.agents = agents.New(agents.Config{Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Metadata: n.metadata, Logger: n.log})
	n.polls = polls.New(polls.Config{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Members: n.members, Metadata: n.metadata, Payloads: n.payloads, Swarms: n.swarms,
		Search: n.search, Sites: n.sites, Guard: n.guard, Port: n.port, Observe: n.metrics.Observe, Logger: n.log,
	})
	n.port.AnswerSealed(n.polls.Sealed)
	n.rollouts = rollouts.New(rollouts.Config{
		Replica: n.replica, Nodes: n.nodes, Guard: n.guard, Presence: n.presence, Archive: history, Logger: n.log,
	})
	n.rollouts.Sites, n.rollouts.Reboots, n.agents.Unfinished = n.sites.Namer, n.metadata.Reboots, n.rollouts.Unfinished
	n.agents.Sites = n.sites.Namer
	n.rollouts.SignedVersions = n.metadata.SignedVersions
	n.rollouts.IsDeb, n.rollouts.BehindLinkOf = n.metadata.IsDeb, n.sites.BehindLinkOf
	n.rollouts.Usable = n.metadata.Usable
	n.logs = logs.New(lines, n.replica, n.nodes, n.log)
	n.events = events.New(events.Config{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, WaitOf: n.rollouts.WaitOf, AgentsOfSite: n.sites.AgentsOf, Clock: n.cfg.Clock, Logger: n.log,
	})
	n.health = health.New(health.Config{
		Replica: n.replica, Nodes: n.nodes, Presence: n.presence, Guard: n.guard, Metadata: n.metadata, Payloads: n.payloads, Logs: n.logs, Events: n.events,
		Credentials: n.identity.Credentials(), RaftTimeout: n.cfg.RaftTimeout, StartedAt: n.startedAt, Clock: n.cfg.Clock, Unreachable: n.mirror.Unreachable,
		ArchiveFailures: func() []archives.Failure { return n.deltas.ArchiveFailures() }, // n.deltas is created later
		UnknownAgents:   n.members.UnknownHere, ImagesLeftOut: n.images.LeftOut, IssuerProblem: n.signIn.Problem, APICertProblem: n.apiCert.problem,
		NonVoter: n.cfg.NonVoter, CheckOwnVote: n.sites.CheckOwnVote,
		SaveVotingTerms: func() {
			others := n.nodes.KnownAddresses(func(id string) bool { return id != n.cfg.ID })
			n.identity.SaveVotingTerms(n.replica.Settings().Duration(api.SettingClusterRaftTimeout), others)
		},
		Logger: n.log,
	})
	n.events.Own = func() []state.Finding { return append(n.health.Findings(), n.search.Findings()...) }
	n.events.Sites = n.sites.Findings
	n.settings = settings.New(n.replica, n.log)
	n.settings.Check = n.sites.CheckChange
	n.snapshots = snapshots.New(n.replica, n.audit, n.sealingKey)
	n.leader = leader.New(leader.Config{
		Replica: n.replica, Nodes: n.nodes, Members: n.members, Metadata: n.metadata, Rollouts: n.rollouts, Presence: n.presence, Events: n.events, Logger: n.log,
		SiteOf: n.sites.BehindLinkOf,
	})
}

// sealingKey returns the key that encrypts the cluster's secrets at present.
func (n *Node) sealingKey() ([]byte, error) {
	cluster, err := n.replica.Founded()
	if err != nil {
		return nil, err
	}
	return n.identity.SealingKeys().Key(cluster.SealingKey)
}

func (n *Node) openSwarm() error {
	n.restoreRateLimits()
	return n.payloads.Open(p2p.Config{
		Self:     p2p.Peer{ID: n.cfg.ID, Region: n.cfg.Region, Node: true},
		Listener: n.port.Listener(pki.ALPNSwarm), Dial: n.port.Dialer(pki.ALPNSwarm), Identify: identify,
		Logger: n.log, Serves: n.swarms.ServesPeer,
		Connected: func(c net.Conn, _ p2p.Peer, infoHash string) { n.meter.Assign(c, n.mirror.PurposeOf(infoHash)) },
		Banned: func(peerID string) {
			n.audit.Self("refused: peer", "peer "+peerID+" is banned because it sent corrupt data")
		},
		Damaged: func(d p2p.Damage) {
			n.audit.Self("payload damaged", api.Bytes(d.Lost).String()+" of payload "+d.InfoHash+" had gone bad on the disk: check the disk")
		},
	})
}

// identify returns the peer of a swarm connection, as its certificate names it.
func identify(c net.Conn) (p2p.Peer, error) {
	conn, ok := c.(*tls.Conn)
	if !ok {
		return p2p.Peer{}, fmt.Errorf("connection of type %T has no certificate", c)
	}
	id, err := pki.IdentityOf(conn.ConnectionState())
	if err != nil {
		return p2p.Peer{}, err
	}
	return p2p.Peer{ID: id.ID, Region: id.Region, Node: id.Role == pki.RoleNode}, nil
}

// runParts runs the HTTP servers and the background tasks until ctx ends or one of them fails.
func (n *Node) runParts(ctx context.Context, apiLn net.Listener) error {
	n.metrics.Follow(metrics.Parts{
		Replica: n.replica, Nodes: n.nodes, Payloads: n.payloads, Swarms: n.swarms, Mirror: n.mirror, Presence: n.presence, Health: n.health, Logs: n.logs,
		Compliance: n.compliance, Conditions: n.conditions, Usages: n.sites.Usages, Upload: n.rateLimits.Upload, Download: n.rateLimits.Download, StartedAt: n.startedAt, Clock: n.cfg.Clock,
	})
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return n.serveHTTP(ctx, n.port.Listener(pki.ALPNHTTP), n.port.Uncrowded(n.meshRoutes()), n.port.CountConnection)
	})
	g.Go(func() error { return n.serveAPI(ctx, apiLn) })
	for _, part := range []func(context.Context) error{
		n.followSettings, n.swarms.FollowSite, n.sweep,
		n.payloads.Run, n.payloads.ServePlain, n.search.Run, n.patchsets.Run, n.images.Run, n.deltas.Run,
		n.copier.Run, n.sites.Run, n.changelogs.Run, n.compliance.Run, n.expireObservations,
		n.nodes.AnnounceSelf, n.nodes.KeepGossiping,
		func(ctx context.Context) error { return n.nodes.GossipLoad(ctx, n.polls.Load) },
		n.health.Run, n.rollouts.KeepHistory,
		n.logs.Run, n.logs.KeepOwn, n.logs.Trim,
		n.members.KeepIdentity, n.members.ProposeConfirmations, n.signIn.Witness,
		n.audit.Run, n.audit.LogApplied, n.export.Run, n.metrics.Run,
	} {
		g.Go(func() error { return part(ctx) })
	}
	g.Go(func() error {
		if err := n.replica.Cluster.RunOnLeader(ctx, n.leader.Lead); ctx.Err() == nil && !errors.Is(err, consensus.ErrClosed) {
			return err
		}
		return nil // if Raft has stopped, Failed says why
	})
	g.Go(func() error {
		select {
		case <-ctx.Done():
			return nil
		case err := <-n.replica.Cluster.Failed():
			return fmt.Errorf("the replicated state is broken: %w", migrate.Explain(err, n.cfg.ID, n.cfg.DataDir))
		}
	})
	err := g.Wait()
	n.closing(ctx, "audit", n.audit.Flush) // writes the records of the last requests
	return err
}
