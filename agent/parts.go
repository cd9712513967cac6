package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"redflag/agent/cluster/identity"
	"redflag/agent/cluster/nodes"
	"redflag/agent/execute"
	"redflag/agent/fetch"
	"redflag/agent/fetch/bring"
	"redflag/agent/fetch/images"
	"redflag/agent/fetch/link"
	"redflag/agent/fetch/loopback"
	"redflag/agent/fetch/swarm"
	"redflag/agent/host/comeback"
	"redflag/agent/host/holds"
	"redflag/agent/host/versions"
	"redflag/agent/inventory"
	"redflag/agent/journal"
	"redflag/agent/poll"
	"redflag/agent/status"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/trust/pki"
)

// parts are the loops of a running agent, and what must be closed after they have ended.
type parts struct {
	loops   []func(context.Context) error
	closers []func()
}

func (p *parts) onClose(f func()) { p.closers = append(p.closers, f) }

// close closes the parts in the reverse order of their creation.
func (p *parts) close() {
	for _, f := range slices.Backward(p.closers) {
		f()
	}
}

// run runs all loops until ctx ends or one of them fails.
func (p *parts) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, loop := range p.loops {
		group.Go(func() error { return loop(ctx) })
	}
	return group.Wait()
}

const fileJournal = "journal.db"

// polling opens what every poll needs, and writes nothing that a read-only disk would refuse. The caller
// adds Versions, Swarms and Readiness.
func (a *Agent) polling(creds *pki.Credentials, p *parts) (cfg poll.Config, err error) {
	commands, err := journal.Open(filepath.Join(a.cfg.DataDir, fileJournal))
	if err != nil {
		return cfg, err
	}
	p.onClose(func() { _ = commands.Close() })
	clk, err := identity.OpenClock(filepath.Join(a.cfg.DataDir, "clock.json"))
	if err != nil {
		return cfg, err
	}
	p.onClose(func() { _ = clk.Save() }) // polls report a disk that takes no writes
	creds.UseClock(clk.Now)
	member, err := identity.OpenMembership(a.cfg.DataDir, creds, identity.MachineID(), clk, a.log)
	if err != nil {
		return cfg, err
	}
	member.Sockets = a.meter.Network(meter.Polls)
	last, err := nodes.LoadLastPoll(a.cfg.DataDir)
	if err != nil {
		a.log.Warn("reading the last poll failed", telemetry.KeyError, err)
	}
	limits := swarm.NewLimits(swarm.LimitsConfig{
		Download: a.cfg.DownloadLimit, Upload: a.cfg.UploadLimit, Debug: a.cfg.Debug, Meter: a.meter, Logger: a.cfg.Logger,
	})
	limits.Apply(last.Settings)
	client := a.newClient(creds, last)
	client.Timeout = min(nodes.CallTimeout, a.cfg.NetworkTimeout)
	p.onClose(client.Close)
	return poll.Config{
		Membership: member, Clock: clk, Credentials: creds,
		ID: creds.Identity().ID, Version: a.cfg.Version, Client: client, Journal: commands,
		Limits: limits, Logger: a.log, Settings: last.Settings, StartSpread: last.StartSpread, Windows: a.cfg.Windows,
		Save: func(l nodes.LastPoll) error { return l.Save(a.cfg.DataDir) },
		Machine: func() (api.Machine, error) {
			here, err := identity.Machine(a.cfg.DataDir)
			here.Zone, here.Windows = a.cfg.Machine.Zone(), api.FormatWindows(a.cfg.Windows)
			return here, err
		},
		OnFirstPoll: func() {
			if err := resetStarts(a.cfg.DataDir); err != nil {
				a.log.Warn("resetting the start count failed", telemetry.KeyError, err)
			}
			if err := nodes.RememberUnlisted(a.cfg.DataDir, a.cfg.Nodes); err != nil {
				a.log.Warn("configured nodes not remembered", telemetry.KeyError, err)
			}
		},
	}, nil
}

// build opens the agent's files and adds its parts to p. The caller closes p, even after an error.
func (a *Agent) build(ctx context.Context, creds *pki.Credentials, p *parts) error {
	_, neverRan := os.Stat(filepath.Join(a.cfg.DataDir, fileJournal))
	pollCfg, err := a.polling(creds, p)
	if err != nil {
		return err
	}
	id, commands, member, limits, client := creds.Identity(), pollCfg.Journal, pollCfg.Membership, pollCfg.Limits, pollCfg.Client
	machine := a.cfg.Machine
	machine.KeepListsIn(filepath.Join(a.cfg.DataDir, "lists"))
	if err := a.addMarkGood(commands, neverRan == nil, p); err != nil {
		return err
	}
	if commands.ReadOnly() {
		a.buildReadOnly(ctx, pollCfg, machine, p)
		return nil
	}
	store, err := versions.Open(filepath.Join(a.cfg.DataDir, dirArtifacts))
	if err != nil {
		return err
	}
	a.adaptToMachine()
	store.Keep, store.Budget = a.cfg.KeepVersions, a.cfg.VersionsBudget
	targets := identity.NewTargetsFrom(a.cfg.DataDir, client, pollCfg.Clock.Now)
	var (
		poller *poll.Poller
		peers  *swarm.Swarm
	)
	pollCfg.Requests = poll.NewRequests()
	pollCfg.Link = link.Open(link.Config{
		DataDir: a.cfg.DataDir, ID: id.ID, Meter: a.meter, Router: lan.DefaultRouter, RequestPoll: pollCfg.Requests.Poll, Logger: a.log,
		OnMove: func() { peers.Moved() }, OnRoom: func() { poller.Executor.Wake() },
		Metered: func() (*bool, bool) { return machine.Metering(ctx) },
	})
	metered := func() bool { m := machine.LinkMetered(ctx); return m != nil && *m || pollCfg.Link.Limited() }
	peers = swarm.New(swarm.Config{
		DataDir: a.cfg.DataDir, Addr: a.cfg.SwarmAddr, Credentials: creds, Limits: limits, Nodes: client,
		Logger: a.log.Named("swarm"), OnIncident: member.AddIncident,
		DiskFree: func() (int64, bool) { free, _, err := durable.DiskSpace(a.cfg.DataDir); return free, err == nil },
		Installed: func() ([]string, error) {
			_, spare, err := commands.Downloads()
			installed, errInstalled := store.Payloads()
			return append(installed, spare...), errors.Join(err, errInstalled)
		},
		Metadata: targets.Stored, Sockets: a.cfg.Sockets,
		OnListen: pollCfg.Requests.Poll, Metered: metered, DataCap: pollCfg.Link.Current, Meter: a.meter,
	})
	p.onClose(func() { _ = peers.Close() })
	targets.Neighbours, pollCfg.Signed = peers.MetadataSources, targets.Seen
	if err := resumeSwarm(ctx, peers, store, commands); err != nil {
		return err
	}

	fetcher, err := fetch.Open(ctx, fetch.Config{
		DataDir: a.cfg.DataDir, ID: id.ID, Region: id.Region, Swarm: peers, Limits: limits, Nodes: client.Nodes, Sockets: a.cfg.Sockets, Logger: a.log,
		Memory: machine.SpareMemory, Metered: metered, Meter: a.meter, Link: pollCfg.Link,
		Payloads: peers, Versions: store, Targets: targets, Journal: commands, Retry: fetch.NewRetryLimits(a.cfg.NetworkTimeout), RequestPoll: pollCfg.Requests.Poll,
		Free: func() int64 { return durable.SpareSpace(a.cfg.DataDir) },
	})
	if err != nil {
		return err
	}
	p.onClose(fetcher.Close)
	pollCfg.Sharing = func(ctx context.Context, report *api.Link) {
		peers.Sharing(ctx, report)
		report.Deltas = string(fetcher.WantedForm())
	}

	logs, err := poll.OpenLogs(a.cfg.DataDir, id.ID, a.cfg.LogOutput, client, a.log)
	if err != nil {
		return err
	}
	p.onClose(logs.Close)
	logs.Apply(pollCfg.Settings.Settings())
	held := &holds.Watch{Machine: holds.Of(a.cfg.DataDir)}
	if err := held.MakeFolders(); err != nil { // the agent must start on a full disk too
		a.log.Warn("folders for holds and hooks not created", telemetry.KeyError, err)
	}
	pollCfg.Rejoiner = &identity.Rejoiner{Config: a.identityConfig(), Membership: member, Targets: targets, Nodes: client.Nodes}
	pollCfg.Versions, pollCfg.Logs, pollCfg.Swarms = store, logs, swarm.NewReporter(peers).Report
	var notEnabled comeback.NotEnabled
	pollCfg.Readiness = func() *api.Readiness {
		r := poll.Readiness(ctx, a.cfg.DataDir, peers.Seeded(), machine, a.cfg.Windows, held.Current())
		if !a.cfg.AllowReboot {
			r.NoSafetyNet = append(r.NoSafetyNet, machine.WithoutReboots()...)
		}
		r.Damage = peers.Damage()
		r.NotEnabled = notEnabled.Of(ctx, machine.System)
		return r
	}
	var polled backoff.Signal
	pollCfg.Seeding = func() *api.Seeding { return peers.Seeding(ctx) }
	firstScan := sync.OnceFunc(func() { scanIfRequested(a.cfg.DataDir, poller.Executor.ScanSoon) })
	pollCfg.BeforeCommands = fetcher.HandlePoll
	bringer := bring.New(bring.Config{
		Files: bring.Files{
			Target: targets.Target, Installed: store.Installed, Swarm: peers,
			HasRebuilt: fetcher.HasRebuilt, OpenRebuilt: fetcher.OpenRebuilt, Contents: fetcher.Store(),
		},
		HTTP: peers.UploadClient(), Link: pollCfg.Link, Meter: a.meter, Metered: metered, RequestPoll: pollCfg.Requests.Poll, Logger: a.log,
	})
	pollCfg.OnAnswer = func(from api.NodeAddr, resp *api.PollResponse) {
		peers.Polled()
		bringer.Polled(from.Addr, resp)
		polled.Notify()
		firstScan() // only now does the agent know the sources that it may refresh
	}
	pollCfg.StartedBy = startedBy(ctx)
	poller = poll.New(pollCfg)
	host, err := a.host(id.ID, poller, machine)
	if err != nil {
		return err
	}
	engines := images.New(images.Config{
		Mirror: fetcher, Origins: registry.WithCertsOf("/", peers.OriginTransport()), Plain: registry.PlainOn(machine.Path("/")),
		DataDir: a.cfg.DataDir, Settings: limits.Settings, Logger: a.log,
	})
	p.onClose(engines.Close)
	fetcher.KeepBases(engines.IsBase)
	installed := inventory.New(inventory.Config{
		DataDir: a.cfg.DataDir, Machine: machine, Payloads: store.Installed, Send: client.ReportPackages, Logger: a.log,
		OnDowngrade: func() { poller.Executor.ScanSoon() },
	})
	// The two need each other: installers test a new binary with a poll, and a poll
	// reports what the executor does.
	poller.Executor = execute.New(execute.Config{
		Journal: commands, Versions: store, Images: engines, Fetcher: fetcher, Logger: a.log,
		Targets: targets, Link: pollCfg.Link, Network: a.probe(client, peers),
		Host: host, Machine: pollCfg.Machine, System: machine, Readiness: pollCfg.Readiness,
		AllowReboot: a.cfg.AllowReboot, NoOverrideHolds: a.cfg.NoOverrideHolds, Windows: a.cfg.Windows, NetworkTimeout: a.cfg.NetworkTimeout,
		Settings: limits.Settings, Holds: held, RequestPoll: poller.RequestPoll, OnIncident: member.AddIncident, OnScan: installed.Scanned, OnAnswer: installed.Polled,
		OnFinish: a.cfg.AfterCommand, RebootDespite: a.cfg.rebootDespite(),
	})

	forEngines := &loopback.Listener{File: images.AddressFile(a.cfg.DataDir), Logger: a.log.Named("images"), Handler: engines, Sockets: a.cfg.Sockets, Awake: &polled}
	p.loops = append(p.loops,
		poller.Run, poller.Executor.Run, poller.Executor.RunSoaks, pollCfg.Link.Run,
		client.RetryFailed, limits.Run, peers.RunSeeding, peers.RunYield, peers.RunRate, fetcher.Run, bringer.Run, installed.Run, forEngines.Run,
		func(ctx context.Context) error { return a.followPackages(ctx, machine, limits) },
		func(ctx context.Context) error { return a.serveStatus(ctx, poller) },
	)
	if logs != nil {
		p.loops = append(p.loops, logs.Run)
	}
	return nil
}

// ReadStatus asks the agent of dataDir, or reads its journal if it is stopped.
func ReadStatus(ctx context.Context, dataDir string) (*status.Status, error) {
	s, errAgent := status.Read(ctx, dataDir)
	if errAgent == nil {
		return s, nil
	}
	s, errJournal := poll.StoppedStatus(filepath.Join(dataDir, fileJournal))
	if errJournal != nil {
		return nil, fmt.Errorf("%w; read its journal: %w", errAgent, errJournal)
	}
	return s, nil
}

// serveStatus answers redflag agent status. The agent goes on without that.
func (a *Agent) serveStatus(ctx context.Context, poller *poll.Poller) error {
	if err := status.Serve(ctx, a.cfg.Sockets, a.cfg.DataDir, poller.Status); err != nil {
		a.log.Warn("redflag agent status is not served: socket not opened", telemetry.KeyError, err)
	}
	return nil
}

func resumeSwarm(ctx context.Context, s *swarm.Swarm, store *versions.Store, commands *journal.Journal) error {
	needed, spare, err := commands.Downloads()
	installed, errInstalled := store.Payloads()
	if err := errors.Join(err, errInstalled); err != nil {
		return err
	}
	if err := s.Resume(ctx, slices.Concat(installed, needed, spare)); err != nil {
		return fmt.Errorf("seed installed payloads: %w", err)
	}
	return nil
}
