package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/agent/host/process"
	"redflag/agent/install"
	"redflag/agent/poll"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/lan"
	"redflag/internal/net/meter"
	"redflag/trust/pki"
)

// Agent runs on one machine of the mesh.
type Agent struct {
	cfg   Config
	log   hclog.Logger
	meter *meter.Meter
}

// New checks the configuration. It does not touch the disk.
func New(cfg Config) (*Agent, error) {
	cfg.setDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Agent{cfg: cfg, log: cfg.Logger, meter: meter.New(cfg.Sockets, new(lan.View).Inside)}, nil
}

// dataFormat is the format of the data directory, see durable.UseFormat.
const dataFormat = 1

// Run enrols the machine if necessary, and works until ctx ends. It returns nil then, and
// install.ErrRestart when an update has replaced the agent and the caller should call
// Restart. Any other error is final: the token was refused, the data directory is in use,
// or its files are damaged. Run may be called once.
func (a *Agent) Run(ctx context.Context) error {
	unlock, err := lockDir(a.cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	defer a.keepMeter(ctx)()
	ctx = process.WithRunner(ctx, a.cfg.Programs)
	for {
		err := a.enrolAndWork(ctx)
		if errors.Is(err, errWritable) {
			continue
		}
		if !install.IsUnwritable(err) || errors.Is(err, install.ErrRestart) {
			return err
		}
		a.log.Error("the agent cannot start: the disk is full or read-only", telemetry.KeyError, err)
		if !backoff.Sleep(ctx, diskPause) {
			return nil
		}
	}
}

// keepMeter keeps the counts of the meter on the disk until stop is called, after the last connection.
func (a *Agent) keepMeter(ctx context.Context) (stop func()) {
	path, log := filepath.Join(a.cfg.DataDir, meter.File), a.log
	if err := a.meter.Load(path); err != nil {
		log.Warn("the count of traffic begins again", telemetry.KeyError, err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var keeper sync.WaitGroup
	keeper.Go(func() {
		a.meter.Keep(ctx, path, func(err error) { log.Warn("count of traffic not saved", telemetry.KeyError, err) })
	})
	return func() { cancel(); keeper.Wait() }
}

// diskPause is the time between two attempts to start with a full or read-only disk.
const diskPause = 10 * time.Second

func (a *Agent) enrolAndWork(ctx context.Context) error {
	if err := ensureTempDir(a.cfg.DataDir); err != nil { // the agent itself needs no temporary directory
		a.log.Warn("scripts have no directory for temporary files", telemetry.KeyError, err)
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

// newClient returns a client that uses the machine's current certificate for each new
// connection. It knows the nodes of the last poll, and the configured or remembered addresses.
func (a *Agent) newClient(creds *pki.Credentials, last nodes.LastPoll) *nodes.Client {
	addrs, err := nodes.Addresses(a.cfg.DataDir, a.cfg.Nodes)
	if err != nil {
		a.log.Warn("using only the nodes of the last poll", telemetry.KeyError, err)
	}
	list := nodes.NewList(creds.Identity().Region, addrs, last.Nodes)
	list.Sockets = a.meter.Network(meter.Polls)
	list.Meter = a.meter
	return nodes.NewClient(list, func(addr string) *tls.Config { return creds.PollingTLS(addr, pki.ALPNHTTP) }, a.log)
}

// work builds the parts and runs them. At shutdown the loops end first because they use
// the swarm, then the swarm closes because it still announces, and the journal closes
// last.
func (a *Agent) work(ctx context.Context, creds *pki.Credentials) error {
	var p parts
	defer p.close()
	if err := a.build(ctx, creds, &p); err != nil {
		return err
	}
	a.log.Info("agent started", "version", a.cfg.Version)
	defer a.log.Info("agent stopped")
	return p.run(ctx)
}
