package execute

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"redflag/agent/host/soak"
	"redflag/agent/host/versions"
	"redflag/agent/host/workloads"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/text"
)

const (
	// The pause between two checks is a tenth of the soak so far, within these limits. It is the shortest one
	// while the result is in doubt.
	shortestCheckPause = 2 * time.Second
	longestCheckPause  = time.Minute
	// bootTime is how long services may take to start after the agent has, unless the payload allows more.
	bootTime = 5 * time.Minute
	// assumedSoak is the length of a soak of own software if the node has not sent it.
	assumedSoak = 5 * time.Minute
)

// activeSoak is a soak with the journal entry of its command. Once it has a problem, the agent only looks whether the machine works
// again. After a failed command it has one from the start.
type activeSoak struct {
	soak.Soak
	entry    *journal.Entry
	version  *versions.Record // whose health checks run; nil for a command without one
	began    time.Time
	repair   *journal.Repair // that is still to be queued
	recovery soak.Recovery
}

// RunSoaks checks the machine's health after changes, for as long as the nodes ask for that, until ctx ends.
func (e *Executor) RunSoaks(ctx context.Context) error {
	last, _ := e.journal.LastChange() // Executor.Run reports an unreadable journal
	e.reportRepairOutcome(last)       // the agent may have stopped before a node received the outcome
	active := map[string]*activeSoak{}
	started := time.Now()
	for {
		wanted := e.soaks.current()
		pause := longestCheckPause
		maps.DeleteFunc(active, func(id string, _ *activeSoak) bool { return !slices.Contains(wanted, id) })
		for _, id := range wanted {
			if active[id] == nil {
				active[id] = e.openSoak(ctx, id, started)
			}
			switch s := active[id]; {
			case s == nil:
			case e.waitsForNode(s):
				s.Pause()
				s.recovery.Doubt()
			case e.checkSoak(ctx, s):
				pause = min(pause, max(time.Since(s.began)/10, shortestCheckPause))
			default:
				pause = shortestCheckPause
			}
		}
		var next <-chan time.Time
		if len(wanted) > 0 {
			next = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-e.soaks.wake:
		case <-next:
		}
	}
}

// waitsForNode reports whether health checks are useless until a node answers, because they can no longer lead to a repair.
func (e *Executor) waitsForNode(s *activeSoak) bool {
	if s.Problem == "" {
		return s.HasPassed() && e.offline()
	}
	return s.repair == nil && time.Since(s.began) >= recoveryTime && e.soaks.hasResult(s.entry.Command.ID) && e.offline()
}

// openSoak prepares a soak, which is the period of health checks after a finished command, from the command's journal entry.
// started is when the agent started. If the soak began earlier, the services get time to come up after that start. The result is
// nil for a command that has not finished, although the nodes have given up on it.
func (e *Executor) openSoak(ctx context.Context, id string, started time.Time) *activeSoak {
	s := &activeSoak{began: time.Now(), entry: &journal.Entry{Command: api.Command{ID: id}}}
	s.Machine = e.system
	s.Check = noChecks
	en, err := e.journal.Get(id)
	switch {
	case err != nil || en == nil:
		s.Problem = "the agent has no record of the command, so it cannot check the result"
		return s
	case en.Final == nil:
		return nil
	}
	s.entry = en
	succeeded := en.State == api.StateSucceeded
	if en.Soak == nil && (succeeded || !en.Irreversible()) { // the command has changed nothing
		en.Soak = soak.Begin(workloads.Take(ctx, e.system))
	}
	s.Record = *cmp.Or(en.Soak, &soak.Record{})
	if repairs, _ := e.journal.Repairs(id); len(repairs) > 0 && repairs[0].Repair != nil { // a repair is journalled before its soak
		s.Problem = cmp.Or(s.Problem, repairs[0].Repair.Problem)
	}
	if !succeeded {
		s.Problem = cmp.Or(en.Final.Failure, &api.Failure{}).Message
		s.Problem = cmp.Or(s.Problem, "the command has ended as "+string(en.State))
	}
	s.MayStop = en.Command.Kind != api.KindReboot && en.Command.Artifact != api.PatchesArtifact
	if err := e.chooseChecks(s); err != nil {
		s.Problem = cmp.Or(s.Problem, "the agent cannot read which health checks to run: "+err.Error())
	}
	within := bootTime
	if s.version != nil && s.version.Install != nil {
		within = max(within, time.Duration(s.version.Install.CheckWithin))
	}
	if s.At.Before(started) {
		s.Starting = started.Add(within)
	}
	if terms := en.Command.Terms; terms != nil {
		s.Length = time.Duration(terms.Soak)
	}
	if s.Problem == "" && en.Install != nil && en.Install.New.Install.Kind() != api.InstallPatches {
		s.Own = e.engine.Own(ctx, en.Install.New)
		s.Length = cmp.Or(s.Length, assumedSoak)
	}
	return s
}

func noChecks(context.Context) error { return nil }

// chooseChecks makes a soak run the health checks of the version that is installed now. For a patch set that was installed, those
// are the set's own, even if the machine has a later set by now. After a failure that holds only while the set is the current one,
// because its checks may need its packages.
func (e *Executor) chooseChecks(s *activeSoak) (err error) {
	en := s.entry
	var r *versions.Record
	installedSet := installsPatchSet(en) && (en.State == api.StateSucceeded || (en.State == api.StateFailed && en.Install.Begun()))
	switch {
	case installedSet && (s.Problem == "" || en.Install.Empty || !e.isUndone(en)):
		r = &en.Install.New
	case en.Command.Artifact != "" && en.Command.Kind != api.KindRunModule:
		r, err = e.versions.Current(en.Command.Artifact)
	}
	switch {
	case err != nil:
		return err
	case r == nil:
		s.Check = noChecks
	case s.version == nil || s.version.FolderName() != r.FolderName():
		s.Check = e.engine.HealthCheckFunc(*r, e.log)
	}
	s.version = r
	return nil
}

// checkSoak runs one health check of a soak (the observation period after a change), and records the result for the next poll. It
// reports whether the result is certain.
func (e *Executor) checkSoak(ctx context.Context, s *activeSoak) bool {
	e.soaks.checking.Lock()
	defer e.soaks.checking.Unlock()
	report := api.SoakReport{CommandID: s.entry.Command.ID}
	changing := e.isChanging(s.entry.Command.Artifact)
	mayLook := !changing && s.entry.Final != nil && e.chooseChecks(s) == nil
	if s.Problem == "" {
		looked, restarted, minutes, passed := s.Looked, s.Restarted, s.WellFor/time.Minute, s.HasPassed()
		well := mayLook && s.Look(ctx)
		if s.Problem != "" {
			e.handleFailedSoak(context.WithoutCancel(ctx), s)
		}
		if s.Problem != "" || s.Looked != looked || !s.Restarted.Equal(restarted) || s.WellFor/time.Minute != minutes || s.HasPassed() != passed {
			e.saveSoak(s)
		}
		if s.Problem == "" {
			e.soaks.set(report, well)
			return well
		}
	}
	problem, pending := e.followRepair(s)
	report.Problem = install.Clip(problem, maxMessage)
	if mayLook && !pending && e.isInOrder(ctx, s.entry) {
		report.Repaired = s.recovery.Look(ctx, &s.Soak, e.isUndone(s.entry))
	} else {
		s.recovery.Doubt()
	}
	isNews := report.Repaired || s.entry.State == api.StateSucceeded || s.entry.Final == nil // the nodes know of a failed command
	if e.soaks.set(report, true) && isNews {
		e.requestPoll()
	}
	return !changing && !s.recovery.IsNear()
}

// isChanging reports whether health checks after a command for an artifact would be misleading now. A later version that only
// downloads or waits does not matter, and neither does a patch set that waits for its reboot.
func (e *Executor) isChanging(artifact string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.changingTask(nil) != nil || slices.ContainsFunc(e.tasks, func(t *task) bool {
		return t.hasRight(uncancellable) && t.usesFiles() && t.cmd.Artifact == artifact && t.payload != api.InstallPatches
	})
}

// handleFailedSoak records the harm of a change whose soak has just failed, and begins the repair.
func (e *Executor) handleFailedSoak(ctx context.Context, s *activeSoak) {
	log := e.log.With(telemetry.KeyCommand, s.entry.Command.ID)
	s.Problem = e.appendLastOutput(ctx, s.Problem, s.Broken())
	log.Warn("machine failed its soak", "problem", s.Problem)
	if err := e.patches.SoakFailed(ctx, s.version, s.Broken()); err != nil {
		log.Warn("harm of the patch set not recorded", telemetry.KeyError, err)
	}
	e.planRepair(ctx, s)
	e.followRepair(s) // before the problem is saved, because only a new problem starts a repair
	s.began = time.Now()
}

// saveSoak writes the state of a soak to the journal.
func (e *Executor) saveSoak(s *activeSoak) {
	s.entry.Soak = &s.Record
	if err := e.journal.Save(s.entry); err != nil {
		e.log.Warn("soak not journalled", telemetry.KeyCommand, s.entry.Command.ID, telemetry.KeyError, err)
	}
}

// isInOrder reports whether a command has left nothing half done: no package, and no hook that puts the machine back into service.
func (e *Executor) isInOrder(ctx context.Context, en *journal.Entry) bool {
	if hooks, err := e.holds.Hooks(); (len(hooks) > 0 || err != nil) && e.holds.AfterFailed() {
		return false
	}
	return en.Install == nil || e.engine.PackagesAreWhole(ctx, en.Install.New.Install.Kind())
}

// appendLastOutput appends the last log lines of the broken services and containers to the description of a problem.
func (e *Executor) appendLastOutput(ctx context.Context, problem string, broken []workloads.Workload) string {
	var names []string
	for _, w := range broken {
		names = append(names, w.Name)
	}
	lines := text.OneLine(workloads.LastLines(ctx, e.system.System, slices.Compact(names)...))
	if lines == "" {
		return problem
	}
	return problem + "; " + lines
}
