package compliance

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// NotRunning returns, by agent, the packages with a fix of one of the CVEs that a machine has installed since it has
// had to restart. A scan cannot tell which updates wait for the restart, so all of that time count.
func (c *Compliance) NotRunning(ctx context.Context, cves []string) (map[string][]string, error) {
	key := fmt.Sprint(c.Replica.State().Applied(), cves)
	if last := c.notRunning.Load(); last != nil && last.key == key && time.Since(last.at) < answerLife {
		return last.machines, nil
	}
	machines, err := c.findNotRunning(ctx, cves)
	if err == nil {
		c.notRunning.Store(&notRunning{key, time.Now(), machines})
	}
	return machines, err
}

// answerLife is how long an answer of NotRunning is used again while the state is the same: for the pages of one listing.
const answerLife = 2 * time.Second

type notRunning struct {
	key      string
	at       time.Time
	machines map[string][]string
}

func (c *Compliance) findNotRunning(ctx context.Context, cves []string) (map[string][]string, error) {
	done, err := c.awaitTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	c.warnUnlessCurrent(ctx)
	now := time.Now()
	h, err := c.load(ctx, now)
	oldest := now.Unix()
	for _, s := range h.scanRecords {
		oldest = min(oldest, s.restartDueSince(now.Unix()))
	}
	if err == nil && oldest < now.Unix() {
		h, err = c.load(ctx, utc(oldest))
	}
	if err != nil {
		return nil, err
	}
	c.catchUp(ctx, h, now)
	out := map[string][]string{}
	for agent, s := range h.scanRecords {
		for _, g := range h.closed[agent] {
			if s.Restart == 0 || g.Until < s.restartDueSince(now.Unix()) {
				continue
			}
			for _, f := range g.fixes {
				fixed := c.Advisories.Fixes(ctx, f.ID, f.Installed)
				if slices.ContainsFunc(cves, func(id string) bool { return slices.Contains(fixed.CVEs, id) && !slices.Contains(fixed.NamedAgain, id) }) {
					out[agent] = append(out[agent], f.Name)
				}
			}
		}
	}
	return out, nil
}

// restartDueSince returns when the scans began that have all found a restart due, or now if the last has not.
func (s *scanRecord) restartDueSince(now int64) int64 {
	since := now
	for _, sp := range slices.Backward(s.Spells) {
		restarted := slices.ContainsFunc(s.Known, func(k [2]int64) bool { return sp.Until < k[1] })
		if s.Restart == 0 || sp.Restart == 0 || restarted {
			break
		}
		since = sp.Since
	}
	return since
}
