package execute

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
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
	// checkLasts is how long a passed check counts as proof that the machine is healthy. It matters only if the next check hangs.
	checkLasts = 2 * longestCheckPause
	// bootTime is how long services may take to start after the agent has, unless the payload allows more.
	bootTime = 5 * time.Minute
	// maxSoaks limits the soaks that a node can request at a time.
	maxSoaks = 16
)

// soaks has the soaks that the nodes have requested, and their results. A soak is a period of health checks after a change.
type soaks struct {
	wake     chan struct{}
	checking sync.Mutex // held during a health check

	mu      sync.Mutex
	wanted  []string
	results map[string]soakResult // by command; missing while the result is not known
	// corrected has the outcomes of automatic rollbacks, until a poll has delivered them. Their soak may have ended already.
	corrected []api.SoakReport
}

type soakResult struct {
	api.SoakReport
	at time.Time
}

// setWanted sets the commands for which the nodes still want health checks, and forgets the results for all other commands.
func (s *soaks) setWanted(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids = ids[:min(len(ids), maxSoaks)]
	if slices.Equal(ids, s.wanted) {
		return
	}
	s.wanted = ids
	maps.DeleteFunc(s.results, func(id string, _ soakResult) bool { return !slices.Contains(ids, id) })
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// current returns the IDs of the commands for which the nodes want health checks.
func (s *soaks) current() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.wanted
}

// set records the result of a health check, and reports whether it differs from the previous result for the same command. If
// known is false, set only forgets the previous result.
func (s *soaks) set(r api.SoakReport, known bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.results[r.CommandID]
	if !known || !slices.Contains(s.wanted, r.CommandID) {
		delete(s.results, r.CommandID)
		return false
	}
	s.results[r.CommandID] = soakResult{r, time.Now()}
	return r != before.SoakReport
}

// queueCorrection queues a report that replaces an earlier health check result for the same command. The report stays queued
// until a poll has delivered it.
func (s *soaks) queueCorrection(r api.SoakReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.corrected = slices.DeleteFunc(s.corrected, func(old api.SoakReport) bool { return old.CommandID == r.CommandID })
	s.corrected = append(s.corrected, r)
	delete(s.results, r.CommandID)
}

// forgetDelivered forgets the corrected reports that an answered poll has carried to the nodes.
func (s *soaks) forgetDelivered(reports []api.SoakReport) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.corrected = slices.DeleteFunc(s.corrected, func(r api.SoakReport) bool { return slices.Contains(reports, r) })
}

// awaitCheck waits until no health check is running.
func (s *soaks) awaitCheck() {
	s.checking.Lock()
	defer s.checking.Unlock()
}

// Soaks returns the results of the health checks after recent changes, for the next poll. It omits a good result that is old.
func (e *Executor) Soaks() (reports []api.SoakReport) {
	e.soaks.mu.Lock()
	defer e.soaks.mu.Unlock()
	reports = slices.Clone(e.soaks.corrected)
	for id, r := range e.soaks.results {
		isCorrected := slices.ContainsFunc(e.soaks.corrected, func(c api.SoakReport) bool { return c.CommandID == id })
		if !isCorrected && (r.Problem != "" || time.Since(r.at) < checkLasts) {
			reports = append(reports, r.SoakReport)
		}
	}
	return reports
}

// activeSoak is a soak with the journal entry of its command.
type activeSoak struct {
	soak.Soak
	entry   *journal.Entry
	version *versions.Record // nil for a command without one
	began   time.Time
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
			if s := active[id]; e.checkSoak(ctx, s) {
				pause = min(pause, max(time.Since(s.began)/10, shortestCheckPause))
			} else {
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

// openSoak prepares a soak, which is the period of health checks after a finished command, from the command's journal entry.
// started is when the agent started. If the soak began earlier, the services get time to come up after that start.
func (e *Executor) openSoak(ctx context.Context, id string, started time.Time) *activeSoak {
	s := &activeSoak{began: time.Now(), entry: &journal.Entry{Command: api.Command{ID: id}}}
	s.Machine = e.system
	s.Check = func(context.Context) error { return nil }
	en, err := e.journal.Get(id)
	if err != nil || en == nil || en.Final == nil {
		s.Problem = "the agent has no record of the command, so it cannot check the result"
		return s
	}
	s.entry = en
	if en.Soak == nil { // the machine had the version already
		en.Soak = soak.Begin(workloads.Take(ctx, e.system))
	}
	s.Record = *en.Soak
	s.MayStop = en.Command.Kind != api.KindReboot && en.Command.Artifact != api.PatchesArtifact
	within := bootTime
	if cmd := en.Command; cmd.Artifact != "" && cmd.Kind != api.KindRunModule {
		switch r, err := e.soakedVersion(en); {
		case err != nil:
			s.Problem = cmp.Or(s.Problem, "the agent cannot read which health checks to run: "+err.Error())
		case r != nil:
			s.version = r
			s.Check = e.engine.HealthCheckFunc(*r, e.log)
			if r.Install != nil {
				within = max(within, time.Duration(r.Install.CheckWithin))
			}
		}
	}
	if s.At.Before(started) {
		s.Starting = started.Add(within)
	}
	return s
}

// soakedVersion returns the version whose health checks must run after the command in en, or nil. For a patch set, that is the
// set which this command has installed, even if the machine has a later set by now.
func (e *Executor) soakedVersion(en *journal.Entry) (*versions.Record, error) {
	if installsPatchSet(en) {
		return &en.Install.New, nil
	}
	return e.versions.Current(en.Command.Artifact)
}

// checkSoak runs one health check of a soak (the observation period after a change), and records the result for the next poll. It
// reports whether there is a result. The check is skipped while another command changes the machine, or prepares another version
// of the same artifact.
func (e *Executor) checkSoak(ctx context.Context, s *activeSoak) bool {
	e.soaks.checking.Lock()
	defer e.soaks.checking.Unlock()
	e.mu.Lock()
	busy := e.changingTask(nil) != nil || slices.ContainsFunc(e.tasks, func(t *task) bool {
		return (t.hasRight(useOfFiles) || t.hasRight(uncancellable)) && t.usesFiles() && t.cmd.Artifact == s.entry.Command.Artifact
	})
	e.mu.Unlock()
	id := s.entry.Command.ID
	looked := s.Looked
	restarted := s.Restarted
	had := s.Problem
	well := !busy && s.Look(ctx)
	if s.Problem != had {
		s.Problem = e.appendLastOutput(ctx, s.Problem, s.Broken())
		e.log.Warn("machine failed its soak", telemetry.KeyCommand, id, "problem", s.Problem)
		if err := e.patches.SoakFailed(context.WithoutCancel(ctx), s.version, s.Broken()); err != nil {
			e.log.Warn("harm of the patch set not recorded", telemetry.KeyCommand, id, telemetry.KeyError, err)
		}
	}
	if s.entry.Final != nil && (s.Problem != had || s.Looked != looked || !s.Restarted.Equal(restarted)) {
		s.entry.Soak = &s.Record
		if err := e.journal.Save(s.entry); err != nil {
			e.log.Warn("soak not journalled", telemetry.KeyCommand, id, telemetry.KeyError, err)
		}
	}
	problem := ""
	known := well
	if s.Problem != "" {
		problem = e.rollBackAfterSoak(s)
		known = true
	}
	if e.soaks.set(api.SoakReport{CommandID: id, Problem: install.Clip(problem, maxMessage)}, known) && problem != "" {
		e.requestPoll()
	}
	return known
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
