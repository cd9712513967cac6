package conditions

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/node/patching/compliance"
	"redflag/node/presence"
	"redflag/node/replica"
	"redflag/node/view"
)

const (
	// answerLife is how long conditions are used again while the state and the history stay the same.
	answerLife = 2 * time.Second
	// A fleet of largeFleet or more changes all the time, and takes long to read. Its conditions are used again for
	// machinePause times the number of machines, whatever has changed.
	largeFleet   = 1000
	machinePause = 500 * time.Microsecond
	// routineLife is how long metrics and notifiers, which never stop asking, go without asking the other nodes. Their
	// links may be metered.
	routineLife = 15 * time.Minute
)

// Conditions decides the conditions of machines. Every exported field is required. It is safe for concurrent use.
type Conditions struct {
	Replica    *replica.Replica
	Presence   *presence.Registry
	Compliance *compliance.Compliance
	// Reboots says whether a command restarts its machine.
	Reboots func(kind api.Kind, artifact, version string) api.RebootPolicy
	Logger  hclog.Logger

	mu          sync.Mutex // guards all that follows
	last        *reading
	failing     bool // the last reading has failed
	failed      failedRollouts
	mayNotPatch hearsay[bool]
	lastPolls   hearsay[time.Time]
}

// reading has the verdicts on all machines at one time.
type reading struct {
	at       time.Time
	version  compliance.Version
	verdicts map[string]verdict // by agent
}

func (r *reading) holds(version compliance.Version, now time.Time) bool {
	age := now.Sub(r.at)
	switch {
	case age < 0:
		return false
	case len(r.verdicts) >= largeFleet && age < time.Duration(len(r.verdicts))*machinePause:
		return true
	}
	return version == r.version && age < answerLife
}

// read returns the verdicts on all machines. What other nodes have said may be as old as hearsayLife.
func (c *Conditions) read(ctx context.Context, hearsayLife time.Duration) (map[string]verdict, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	verdicts, err := c.readLocked(ctx, hearsayLife)
	if err != nil && !c.failing { // every request tries again, so only the first failure is logged
		telemetry.For(ctx, c.Logger).Error("conditions of machines not read", telemetry.KeyError, err)
	}
	c.failing = err != nil
	return verdicts, err
}

func (c *Conditions) readLocked(ctx context.Context, hearsayLife time.Duration) (map[string]verdict, error) {
	ctx = context.WithoutCancel(ctx) // other requests wait for this reading, and use it
	now := time.Now().Round(0)       // the wall clock also counts a suspension
	version := c.Compliance.Version()
	if c.last != nil && c.last.holds(version, now) {
		return c.last.verdicts, nil
	}
	st := c.Replica.State()
	failed, err := c.failed.read(st)
	if err != nil {
		return nil, err
	}
	fleet := readFleet(st, c.Reboots, now)
	fleet.setbacks = findSetbacks(st, failed)
	fleet.mayNotPatch = c.mayNotPatch.onDemand(ctx, hearsayLife, c.askPermissions)
	fleet.lastPolls = c.lastPolls.onDemand(ctx, hearsayLife, func(ctx context.Context) map[string]time.Time {
		return c.askLastPolls(ctx, fleet.silentAgents())
	})
	verdicts := map[string]verdict{}
	err = c.Compliance.EachRecord(ctx, now, func(a *api.Agent, r *compliance.Record) {
		verdicts[a.ID] = decide(fleet.factsOf(a, r))
	})
	if err != nil {
		return nil, err
	}
	c.last = &reading{at: now, version: version, verdicts: verdicts}
	return verdicts, nil
}

// lookup returns a function that gives the verdict on an agent, as the reader of a request may see it.
func (c *Conditions) lookup(ctx context.Context, hearsayLife time.Duration) func(*api.Agent) verdict {
	verdicts, err := c.read(ctx, hearsayLife)
	v := view.Of(ctx, c.Replica)
	return func(a *api.Agent) verdict {
		found, known := verdicts[a.ID]
		found.hasEvent = found.hasEvent || (found.hasFleetEvent && v.Whole())
		switch {
		case !a.RevokedAt.IsZero():
			return revoked(a)
		case err != nil:
			return unreadable(c.Replica.ID)
		case !known:
			return neverScanned(a)
		case found.command != nil && v.HidesCommand(*found.command):
			return found.withoutCommand()
		}
		return found
	}
}

// Lookup returns a function that gives the condition of an agent. That function is not safe for concurrent use.
func (c *Conditions) Lookup(ctx context.Context) func(*api.Agent) api.Condition {
	return conditionsOf(c.lookup(ctx, answerLife))
}

// RoutineLookup is Lookup for what programs request all day.
func (c *Conditions) RoutineLookup(ctx context.Context) func(*api.Agent) api.Condition {
	return conditionsOf(c.lookup(ctx, routineLife))
}

func conditionsOf(verdictOf func(*api.Agent) verdict) func(*api.Agent) api.Condition {
	return func(a *api.Agent) api.Condition { return verdictOf(a).Condition }
}
