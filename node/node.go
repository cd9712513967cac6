package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"
	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/telemetry/otlp"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/internal/net/ratelimits"
	"redflag/internal/net/sockets"
	"redflag/node/access"
	"redflag/node/agents"
	"redflag/node/deltas"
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
	"redflag/node/patching/patches"
	"redflag/node/patching/patchsets"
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
	"redflag/p2p/tracker"
	"redflag/regions/gossip"
)

// Node is the server of one region. It connects the parts, each of which has a package of its
// own.
type Node struct {
	cfg       Config
	log       hclog.Logger
	startedAt time.Time
	self      replica.Self
	apiURL    string

	metrics    *metrics.Metrics
	export     *otlp.Exporter
	rateLimits ratelimits.RateLimits
	tracker    *tracker.Tracker // lists the agents of each swarm

	meter    *meter.Meter
	identity *identity.Identity
	port     *mesh.Port
	http     *http.Client // for the mesh ports of other nodes
	web      *web.Server

	cluster   atomic.Pointer[consensus.Cluster] // nil until it is open
	gossip    atomic.Pointer[gossip.Gossip]     // nil until it has started
	replica   *replica.Replica
	nodes     *nodes.Nodes
	presence  *presence.Registry
	audit     *access.Audit
	guard     *access.Guard
	signIn    *signin.SignIn
	apiCert   apiCertificate
	members   *members.Members
	metadata  *metadata.Metadata
	search    *missing.Search
	payloads  *payloads.Store
	mirror    *mirror.Mirror
	deltas    *deltas.Deltas
	images    *images.Keeper
	patches   *patches.Patches
	patchsets *patchsets.PatchSets
	sites     *sites.Sites
	swarms    *swarms.Tracker
	agents    *agents.Agents
	polls     *polls.Polls
	rollouts  *rollouts.Rollouts
	logs      *logs.Logs
	events    *events.Events
	health    *health.Monitor
	settings  *settings.Settings
	snapshots *snapshots.Snapshots
	leader    *leader.Leader

	observations
}

// New returns a Node that Run starts.
func New(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Clock == nil {
		cfg.Clock = time.Now
	}
	n := &Node{
		cfg: cfg, log: cfg.Logger, startedAt: time.Now().UTC(), metrics: metrics.New(), tracker: tracker.New(),
		meter: meter.New(cfg.Sockets, (&lan.View{Loopback: true}).Inside),
	}
	n.rateLimits = ratelimits.New(n.meter.Crosses)
	n.web = web.NewServer(cfg.ID, n.log, n.metrics.Observe)
	if err := n.openExport(); err != nil {
		return nil, err
	}
	return n, nil
}

// Run runs the node until ctx ends or an essential part fails. It returns nil after a clean
// shutdown.
func (n *Node) Run(ctx context.Context) error {
	return n.open(ctx, func(meshLn, apiLn net.Listener) error {
		bootstrap, err := n.identity.Ensure(ctx)
		if err != nil {
			return err
		}
		return n.serveUntil(ctx, meshLn, apiLn, bootstrap)
	})
}

// Join enrols a new node in its cluster, and does not start it. Unlike Run, Join tries only once. A later Run needs
// no token.
func (n *Node) Join(ctx context.Context) error {
	return n.open(ctx, func(_, _ net.Listener) error { return n.identity.Join(ctx) })
}

// open locks the data directory, opens the ports, and calls use.
func (n *Node) open(ctx context.Context, use func(meshLn, apiLn net.Listener) error) error {
	if err := os.MkdirAll(n.cfg.DataDir, 0o700); err != nil {
		return fmt.Errorf("create data directory: %w", err)
	}
	lock := flock.New(replica.Self{DataDir: n.cfg.DataDir}.Path("lock"))
	if ok, err := lock.TryLock(); errors.Is(err, os.ErrPermission) {
		return api.Errorf(api.CodeConflict, "this user may not use the data directory: %v", err).
			WithHint("run the node as the directory's owner (in a container: with --user), or run as root: chown -R %d:%d %s", os.Getuid(), os.Getgid(), n.cfg.DataDir)
	} else if err != nil || !ok {
		return errors.Join(api.Errorf(api.CodeConflict, "another node is running with the data directory %s", n.cfg.DataDir).
			WithHint("stop it, or choose another directory with --data-dir"), err)
	}
	defer lock.Unlock() //nolint:errcheck // the process ends and the lock with it

	if err := n.migrateState(); err != nil { //nolint:contextcheck // a migration is not interrupted halfway
		return err
	}
	if err := durable.UseFormat(n.cfg.DataDir, "data directory", replica.DataFormat); err != nil {
		return err
	}
	if err := n.meter.Load(filepath.Join(n.cfg.DataDir, meter.File)); err != nil {
		n.log.Warn("the count of traffic begins again", telemetry.KeyError, err)
	}
	// With the ports still closed, nodes that start together do not wait for each other's answers.
	if err := n.checkMembership(ctx); err != nil {
		return err
	}
	meshLn, apiLn, err := n.listen(ctx)
	if err != nil {
		return err
	}
	defer meshLn.Close()
	defer apiLn.Close()
	n.identity = identity.New(identity.Config{
		Self: n.self, MeshListen: meshLn.Addr().String(), APIURL: n.apiURL, APIHasOwnCA: n.cfg.apiHasOwnCA(),
		NonVoter: n.cfg.NonVoter, RaftTimeout: n.cfg.RaftTimeout, Join: n.cfg.Join, JoinToken: n.cfg.JoinToken, Sockets: n.meter.Network(meter.Cluster), Logger: n.log,
	})
	return use(meshLn, apiLn)
}

// portError says how to choose another port.
func portError(name, flag string, err error) error {
	return api.Errorf(api.CodeInvalid, "open the %s port: %v", name, err).WithHint("choose another address with %s", flag)
}

func (n *Node) listen(ctx context.Context) (meshLn, apiLn net.Listener, err error) {
	lc := net.ListenConfig{KeepAlive: -1} // the mesh port turns it on for the protocols that need it
	if meshLn, err = sockets.Listen(ctx, n.meter.Network(meter.Cluster), &lc, "tcp", n.bind(ctx, n.cfg.MeshListen)); err != nil {
		return nil, nil, portError("mesh", "--mesh-listen", err)
	}
	lc = net.ListenConfig{}
	if apiLn, err = sockets.Listen(ctx, n.cfg.Sockets, &lc, "tcp", n.bind(ctx, n.cfg.APIListen)); err != nil {
		_ = meshLn.Close()
		return nil, nil, portError("API", "--api-listen", err)
	}
	n.self = replica.Self{ID: n.cfg.ID, Region: n.cfg.Region, Version: n.cfg.Version, DataDir: n.cfg.DataDir, Speedup: n.cfg.Speedup}
	if n.self.MeshAddr, err = n.cfg.advertised(meshLn.Addr()); err != nil {
		return nil, nil, err
	}
	scheme := "https"
	if n.cfg.apiIsLoopback() && n.cfg.APICert == "" {
		scheme = "http"
	}
	n.apiURL = scheme + "://" + n.reachable(apiLn.Addr())
	return meshLn, apiLn, nil
}

// bind calls bindAddress, and logs the result if it differs from addr.
func (n *Node) bind(ctx context.Context, addr string) string {
	all := bindAddress(ctx, addr)
	if all != addr {
		n.log.Info("listening on all addresses: on this machine, the name means no address that others can reach", "name", addr, "listen", all)
	}
	return all
}

// reachable returns the address at which other machines can dial a listener. If it listens on
// all addresses, that is the host of the mesh address.
func (n *Node) reachable(bound net.Addr) string {
	host, port, err := net.SplitHostPort(bound.String())
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		host, _, _ = net.SplitHostPort(n.self.MeshAddr)
		return net.JoinHostPort(host, port)
	}
	return bound.String()
}

// sweep regularly deletes expired entries and uploads until ctx ends.
func (n *Node) sweep(ctx context.Context) error {
	for {
		n.swarms.Sweep(time.Now())
		n.presence.Sweep(time.Now())
		n.polls.Sweep(time.Now())
		n.polls.HandOver(ctx)
		n.payloads.SweepUploads(time.Now())
		if !backoff.Sleep(ctx, time.Minute) {
			return nil
		}
	}
}
