package agent

import (
	"context"
	"time"

	"redflag/agent/install/slots"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/telemetry"
)

// addMarkGood adds the part that marks the booted slot of a RAUC device as good, because the bootloader
// uses up an attempt with every boot. Only an enrolled agent gets here: one without an identity may be in a
// new system that has failed to mount the data directory, and the bootloader has to leave that system.
func (a *Agent) addMarkGood(commands *journal.Journal, p *parts) error {
	if a.cfg.NoMarkGood || !slots.HasRAUC() {
		return nil
	}
	trials, err := openTrials(commands)
	p.loops = append(p.loops, func(ctx context.Context) error {
		for _, id := range trials {
			if good, err := awaitTrial(ctx, commands, id); !good {
				return err
			}
		}
		a.markGood(ctx)
		return nil
	})
	return err
}

// openTrials returns the unfinished commands that may have booted a new system. An update module may call RAUC too.
func openTrials(commands *journal.Journal) (ids []string, err error) {
	held, err := commands.Held()
	for _, id := range held {
		e, err := commands.Get(id)
		if err != nil {
			return nil, err
		}
		if e == nil || !e.Install.Begun() {
			continue
		}
		if kind := e.Install.New.Install.Kind(); kind == api.InstallRAUC || kind == api.InstallModule {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// awaitTrial waits for the end of a command, and reports whether the running system is to stay.
// It is not if the rollback of a system image has failed.
func awaitTrial(ctx context.Context, commands *journal.Journal, id string) (good bool, err error) {
	for backoff.Sleep(ctx, time.Second) {
		switch e, err := commands.Get(id); {
		case err != nil || e == nil:
			return err == nil, err
		case e.Final != nil:
			return e.Install == nil || e.Install.Origin == nil || e.Install.Stuck == "", nil
		}
	}
	return false, nil
}

// markGood tries until it succeeds: RAUC's service may start after the agent, or be busy.
func (a *Agent) markGood(ctx context.Context) {
	const warnAt = 5 // tries
	wait := backoff.Backoff{Base: time.Second, Limit: time.Hour}
	for try := 1; ; try++ {
		err := (&slots.RAUC{Timeout: time.Minute}).Confirm(ctx)
		if err == nil {
			a.log.Info("booted slot marked good")
			return
		}
		if try == warnAt {
			a.log.Warn("booted slot not marked good, so a reboot may start the other one; check rauc status, or set no-mark-good", telemetry.KeyError, err)
		}
		if !backoff.Sleep(ctx, wait.Next()) {
			return
		}
	}
}
