package agent

import (
	"context"
	"errors"
	"path/filepath"

	"redflag/agent/execute"
	"redflag/agent/host/versions"
	"redflag/agent/packages"
	"redflag/agent/poll"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
)

// errWritable ends the parts of buildReadOnly, so that the agent starts all its parts.
var errWritable = errors.New("the data directory can be written again")

// buildReadOnly adds the parts of an agent that has started on a read-only file system. That agent only polls,
// so that operators see the reason instead of a silent machine. Its commands stay in the journal.
func (a *Agent) buildReadOnly(ctx context.Context, cfg poll.Config, machine *packages.Machine, p *parts) {
	a.log.Error("the file system is read-only: the agent only polls until it can write", "data_dir", a.cfg.DataDir)
	cfg.Versions = &versions.Store{Dir: filepath.Join(a.cfg.DataDir, dirArtifacts)}
	cfg.Swarms = func() []api.SwarmMember { return nil }
	cfg.Readiness = func() *api.Readiness {
		r := poll.Readiness(ctx, a.cfg.DataDir, 0, machine, a.cfg.Windows, nil)
		r.Degraded, r.DiskFull = poll.ReadOnly, false // also in the moment before the other parts start
		return r
	}
	poller := poll.New(cfg)
	poller.Executor = execute.New(execute.Config{Journal: cfg.Journal, Logger: a.log}) // it is never run
	p.loops = append(p.loops, poller.Run, cfg.Client.RetryFailed, func(ctx context.Context) error {
		for backoff.Sleep(ctx, diskPause) {
			if !durable.ReadOnly(a.cfg.DataDir) {
				a.log.Info("the file system can be written again")
				return errWritable
			}
		}
		return nil
	})
}
