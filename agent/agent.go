package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"redflag/agent/execute"
	"redflag/agent/identity"
	"redflag/agent/images"
	"redflag/agent/install"
	"redflag/agent/inventory"
	"redflag/agent/journal"
	"redflag/agent/loopback"
	"redflag/agent/mirror"
	"redflag/agent/nodes"
	"redflag/agent/packages"
	"redflag/agent/poll"
	"redflag/agent/swarm"
	"redflag/agent/system"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/durable"
	"redflag/internal/registry"
	"redflag/internal/telemetry"
	"redflag/trust/pki"
)

// Agent runs on one machine of the mesh.
type Agent struct {
	cfg Config
	log hclog.Logger
}

// New checks the configuration. It does not touch the disk.
func New(cfg Config) (*Agent, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Agent{cfg: cfg, log: cfg.Logger}, nil
}

// dataFormat is the format of the data directory, see durable.UseFormat.
const dataFormat = 1

// Run enrols the machine if necessary, and works until ctx ends. It returns nil then, and
// install.ErrRestart when an update has replaced the agent and the caller should call
// Restart. Any other error is final: the token was refused, the data directory is in use,
// or its files are damaged. Run may be called once.
func (a *Agent) Run(ctx context.Context) error {
	lock, err := lockDir(a.cfg.DataDir)
	if err != nil {
		return err
	}
	defer lock.Close()
	for {
		err := a.enrolAndWork(ctx)
		if err == nil || !install.IsDiskFull(err) || errors.Is(err, install.ErrRestart) {
			return err
		}
		a.log.Error("the agent cannot start: the disk is full", telemetry.KeyError, err)
		if !backoff.Sleep(ctx, fullPause) {
			return nil
		}
	}
}

// fullPause is the time between two attempts to start with a full disk.
const fullPause = 10 * time.Second

func (a *Agent) enrolAndWork(ctx context.Context) error {
	if err := ensureTempDir(a.cfg.DataDir); err != nil { // the agent itself needs none
		a.log.Warn("scripts have no folder for temporary files", telemetry.KeyError, err)
	}
	creds, err := a.openIdentity(ctx)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the agent was stopped
	}
	if err != nil {
		return err
	}
	for {
		a.log = a.cfg.Logger.With(telemetry.KeyAgent, creds.Identity().ID, telemetry.KeyRegion, creds.Identity().Region)
		if err := a.work(ctx, creds); !errors.Is(err, poll.ErrMoved) {
			return err
		}
	}
}

// work builds the parts and runs them. At shutdown the loops end first because they use
// the swarm, then the swarm closes because it still announces, and the journal closes
// last.
func (a *Agent) work(ctx context.Context, creds *pki.Credentials) error {
	commands, err := journal.Open(filepath.Join(a.cfg.DataDir, "journal.db"))
	if err != nil {
		return err
	}
	defer func() { _ = commands.Close() }()
	store, err := versions.Open(filepath.Join(a.cfg.DataDir, dirArtifacts))
	if err != nil {
		return err
	}
	store.Keep, store.Budget = a.cfg.KeepVersions, a.cfg.VersionsBudget
	clk, err := identity.OpenClock(filepath.Join(a.cfg.DataDir, "clock.json"))
	if err != nil {
		return err
	}
	creds.UseClock(clk.Now)
	member, err := identity.OpenMembership(a.cfg.DataDir, creds, identity.MachineID(), clk, a.log)
	if err != nil {
		return err
	}
	last, err := nodes.LoadLastPoll(a.cfg.DataDir)
	if err != nil {
		a.log.Warn("reading the last poll failed", telemetry.KeyError, err)
	}
	limits := swarm.NewLimits(swarm.LimitsConfig{
		Download: a.cfg.DownloadLimit, Upload: a.cfg.UploadLimit, Debug: a.cfg.Debug, Logger: a.cfg.Logger,
	})
	limits.Apply(last.Settings)

	id := creds.Identity()
	client := a.newClient(creds, nodes.NewList(id.Region, a.cfg.Nodes, last.Nodes))
	client.Timeout = min(nodes.CallTimeout, a.cfg.NetworkTimeout)
	defer client.Close()
	machine := packages.Of(&system.System{Metered: a.cfg.Metered})
	targets := identity.NewTargets(a.cfg.DataDir, client.Metadata, clk.Now)
	peers := swarm.New(swarm.Config{
		DataDir: a.cfg.DataDir, Addr: a.cfg.SwarmAddr, Credentials: creds, Limits: limits, Nodes: client,
		Logger: a.log.Named("swarm"), OnIncident: member.AddIncident,
		DiskFree:  func() (int64, bool) { free, _, err := durable.DiskSpace(a.cfg.DataDir); return free, err == nil },
		Installed: store.Payloads, Metadata: targets.Stored,
		Metered: func() bool { m := machine.LinkMetered(ctx); return m != nil && *m },
	})
	defer func() { _ = peers.Close() }()
	targets.Neighbours = peers.MetadataSources
	if err := a.resumeSwarm(ctx, peers, store); err != nil {
		return err
	}

	contents, err := mirror.Open(ctx, mirror.Config{
		DataDir: a.cfg.DataDir, ID: id.ID, Region: id.Region, Swarm: peers, Limits: limits, Nodes: client.Nodes, Logger: a.log,
		Free: func() int64 {
			free, total, err := durable.DiskSpace(a.cfg.DataDir)
			if err != nil {
				return 0
			}
			return free - min(minFreeForPackages, total/freeShare)
		},
	})
	if err != nil {
		return err
	}
	defer contents.Close()

	logs, err := poll.OpenLogs(a.cfg.DataDir, id.ID, a.cfg.LogOutput, client, a.log)
	if err != nil {
		return err
	}
	defer logs.Close()
	logs.Apply(last.Settings.Settings())
	pollCfg := poll.Config{
		Membership: member, Clock: clk, Credentials: creds,
		ID: id.ID, Version: a.cfg.Version, Client: client, Journal: commands, Versions: store,
		Limits: limits, Logs: logs, Logger: a.log, Settings: last.Settings, StartSpread: last.StartSpread,
		Save:    func(l nodes.LastPoll) error { return l.Save(a.cfg.DataDir) },
		Swarms:  swarm.NewReporter(peers).Report,
		Machine: func() (api.Machine, error) { return identity.Machine(a.cfg.DataDir) },
		Readiness: func() *api.Readiness {
			return poll.Readiness(ctx, a.cfg.DataDir, peers.Seeded(), machine, a.cfg.Windows)
		},
		OnFirstPoll: func() {
			if err := resetStarts(a.cfg.DataDir); err != nil {
				a.log.Warn("resetting the start count failed", telemetry.KeyError, err)
			}
		},
	}
	poller := poll.New(pollCfg)
	host, err := a.host(id.ID, poller, machine)
	if err != nil {
		return err
	}
	engines := images.New(images.Config{
		Mirror: contents, Origins: registry.WithCertsOf("/", peers.OriginTransport()), Plain: registry.PlainOn("/"),
		DataDir: a.cfg.DataDir, Settings: limits.Settings, Logger: a.log,
	})
	installed := inventory.New(inventory.Config{DataDir: a.cfg.DataDir, Machine: machine, Payloads: store.Installed, Send: client.ReportPackages, Logger: a.log})
	// The two need each other: installers test a new binary with a poll, and a poll
	// reports what the executor does.
	poller.Executor = execute.New(execute.Config{
		Journal: commands, Versions: store, Payloads: peers, Images: engines, Logger: a.log,
		Targets: targets,
		Host:    host, Machine: pollCfg.Machine, System: machine, Readiness: pollCfg.Readiness,
		AllowReboot: a.cfg.AllowReboot, Windows: a.cfg.Windows, NetworkTimeout: a.cfg.NetworkTimeout,
		Settings: limits.Settings, OnFinish: poller.RequestPoll, OnIncident: member.AddIncident, OnScan: installed.Scanned,
	})

	a.log.Info("agent started", "version", a.cfg.Version)
	group, running := errgroup.WithContext(ctx) // the swarm is reading ctx already
	group.Go(func() error { return poller.Run(running) })
	group.Go(func() error { return poller.Executor.Run(running) })
	group.Go(func() error { return client.Probe(running) })
	group.Go(func() error { return client.RetryFailed(running) })
	group.Go(func() error { return limits.Run(running) })
	group.Go(func() error { return peers.RunSeeding(running) })
	group.Go(func() error { return contents.Run(running) })
	group.Go(func() error { return installed.Run(running) })
	group.Go(func() error { return a.followPackages(running, machine, limits) })
	group.Go(func() error {
		return (&loopback.Listener{
			File: images.AddressFile(a.cfg.DataDir), Logger: a.log.Named("images"),
			Handler: engines,
		}).Run(running)
	})
	group.Go(func() error { return limits.RunYield(running, client.RoundTrip) })
	if logs != nil {
		group.Go(func() error { return logs.Run(running) })
	}
	err = group.Wait()
	a.log.Info("agent stopped")
	return err
}

// minFreeForPackages is the disk space in bytes that the mirror leaves free for everything
// else: the package manager needs room for the same packages.
const minFreeForPackages = 256 << 20

// freeShare is the part of a small disk that the mirror leaves free at most.
const freeShare = 10

// newClient returns a client that uses the machine's current certificate for each new
// connection.
func (a *Agent) newClient(creds *pki.Credentials, list *nodes.List) *nodes.Client {
	return nodes.NewClient(list, func(addr string) *tls.Config { return creds.PollingTLS(addr, pki.ALPNHTTP) }, a.log)
}

func (a *Agent) resumeSwarm(ctx context.Context, s *swarm.Swarm, store *versions.Store) error {
	installed, err := store.Payloads()
	if err != nil {
		return err
	}
	if err := s.Resume(ctx, installed); err != nil {
		return fmt.Errorf("seed installed payloads: %w", err)
	}
	return nil
}
