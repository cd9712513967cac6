package compliance

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/text"
	"redflag/internal/distro/sources"
	"redflag/node/observed"
	"redflag/node/patching/advisories"
)

// The key prefixes of records.
const (
	keyScanRecord = "standing/" // followed by an agent's ID
	keySet        = "fixes/"    // followed by gap.Set
	keyClosed     = "closed/"   // followed by random text; holds gaps that ended together, by agent
	keyApproval   = "approval/" // followed by the version of a patch set
	keyReason     = "reason/"   // followed by the ID of a rollout
)

// history is an in-memory copy of stored records.
type history struct {
	sets        map[string][]fix
	scanRecords map[string]scanRecord
	closed      map[string][]gap
	read        uint64 // one more than Advisories.Changes at the last catchUp
}

// load reads all standings, and the gaps that have ended since a time.
func (c *Compliance) load(ctx context.Context, since time.Time) (*history, error) {
	h := &history{sets: map[string][]fix{}, scanRecords: map[string]scanRecord{}, closed: map[string][]gap{}}
	err := errors.Join( // read in the reverse order of writing, so that no record refers to a missing one
		c.Store.Each(ctx, keyScanRecord, func(r observed.Record) {
			if s := (scanRecord{}); r.Decode(&s) {
				h.scanRecords[strings.TrimPrefix(r.Key, keyScanRecord)] = s
			}
		}),
		c.Store.EachSince(ctx, keyClosed, since, func(r observed.Record) {
			var byAgent map[string][]gap
			if r.Decode(&byAgent) {
				for agent, gaps := range byAgent {
					h.addClosed(agent, gaps)
				}
			}
		}),
		c.Store.Each(ctx, keySet, func(r observed.Record) {
			if fixes := []fix(nil); r.Decode(&fixes) {
				h.sets[strings.TrimPrefix(r.Key, keySet)] = fixes
			}
		}),
	)
	h.eachGap(func(g *gap) { g.fixes = h.sets[g.Set] })
	return h, err
}

func (h *history) eachGap(f func(*gap)) {
	for agent, s := range h.scanRecords {
		all := [][]gap{s.Open, h.closed[agent]}
		for _, former := range s.Former {
			all = append(all, former.Open)
		}
		for _, gaps := range all {
			for i := range gaps {
				f(&gaps[i])
			}
		}
	}
}

// addClosed adds each gap only once, because a new leader may close a gap a second time.
func (h *history) addClosed(agent string, gaps []gap) {
	for _, g := range gaps {
		if !slices.ContainsFunc(h.closed[agent], func(o gap) bool { return o.Set == g.Set && o.Since == g.Since }) {
			h.closed[agent] = append(h.closed[agent], g)
		}
	}
}

// put replaces the standing of an agent, and adds the gaps that have ended.
func (h *history) put(agent string, s scanRecord, closed []gap) {
	h.share(s.Open)
	h.share(closed)
	h.addClosed(agent, closed)
	h.scanRecords[agent] = s
}

// share names the sets of gaps, and keeps each set in memory once.
func (h *history) share(gaps []gap) {
	for i := range gaps {
		g, sum := &gaps[i], sha256.New()
		for _, f := range g.fixes {
			fmt.Fprintln(sum, f.Name, f.Arch, f.Installed, f.Needed, f.Version, f.ID)
			if f.Kept != "" {
				fmt.Fprintln(sum, f.Kept, f.KeptSince, f.KeptUntil)
			}
			if f.Replaced != "" {
				fmt.Fprintln(sum, f.Replaced, f.ReplacedAt)
			}
			if f.Wait.Entry != "" {
				fmt.Fprintln(sum, f.Wait, f.EarlierWait)
			}
		}
		if g.Set = base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:12]); h.sets[g.Set] == nil {
			h.sets[g.Set] = g.fixes
		}
		g.fixes = h.sets[g.Set]
	}
}

// catchUp adds the revocations, enrolments and scans of the replicated state that the history lacks, and returns their agents.
func (c *Compliance) catchUp(ctx context.Context, h *history, now time.Time) (changed []string) {
	st := c.Replica.State()
	read := c.Advisories.Changes() + 1
	news := read != h.read
	h.read = read
	for agent, s := range h.scanRecords {
		if a, _, ok := st.Member(agent); ok {
			if next, differs := s.following(&a); differs {
				h.scanRecords[agent], changed = next, append(changed, agent)
			}
		}
	}
	st.EachScan(func(agent string, inv *api.Inventory, patches []*state.Patch) {
		before := h.scanRecords[agent]
		if before.Scan == stampOf(inv) && !before.Doubt && (!news || before.spellAt(now.Unix()).Cause == "") { // other causes hide an unread changelog
			return
		}
		a, _, _ := st.Member(agent)
		sc := c.scanOf(ctx, &a, inv, patches)
		next, closed := before.advance(sc, now.Unix())
		if before.outdatedBy(sc, now.Unix()) || len(closed) > 0 || countFixes(next.Open) != countFixes(before.Open) {
			h.put(agent, next, closed)
			changed = append(changed, agent)
		}
	})
	slices.Sort(changed)
	return slices.Compact(changed)
}

func countFixes(gaps []gap) (n int) {
	for _, g := range gaps {
		n += len(g.fixes)
	}
	return n
}

// stampOf returns a number that changes with each scan, whether or not it fails.
func stampOf(inv *api.Inventory) int64 {
	if inv.Unknown() {
		return -max(inv.At.UnixMicro(), inv.Failed.UnixMicro())
	}
	return inv.At.UnixMicro()
}

func (c *Compliance) scanOf(ctx context.Context, a *api.Agent, inv *api.Inventory, patches []*state.Patch) *scan {
	enrolled := a.EnrolledAt.Unix()
	sc := &scan{
		stamp: stampOf(inv), at: max(inv.At.Unix(), inv.Failed.Unix(), enrolled), answered: inv.Manager != "" && !inv.Unknown(), older: sources.OfManager(inv.Manager).Older,
		caveat: c.Advisories.Caveat(ctx, inv, patches), restart: inv.Restart() != "", strict: c.Replica.State().Level() >= state.LevelCaveats,
		enrolled: a.EnrolledAt.UnixMicro(), newest: func(name, arch string) string { return c.Inventory.Newest(a.ID, name, arch) },
	}
	sc.caveat.Reason = text.Head(sc.caveat.Reason, maxSpellReason)
	for _, p := range patches {
		if p.New() {
			continue
		}
		security, _ := c.Advisories.Security(ctx, inv, &p.PackageUpdate)
		o := offer{security: security, since: max(p.Since.Unix(), enrolled)}
		o.fix = fix{Name: p.Name, Arch: p.Arch, Installed: p.Installed, Needed: p.Candidate, Version: p.Candidate, ID: advisories.ID(inv, &p.PackageUpdate), Kept: p.Cause()}
		o.Wait.Entry = p.NeedsExcluded
		if p.Since.IsZero() {
			o.since = sc.at
		}
		sc.offers = append(sc.offers, o)
	}
	return sc
}

// Expire deletes the history that is older than observed.Retention.
func (c *Compliance) Expire(ctx context.Context, now time.Time) error {
	before := now.Add(-observed.Retention)
	h, err := c.load(ctx, before)
	if err != nil {
		return err
	}
	used := map[string]bool{}
	h.eachGap(func(g *gap) { used[keySet+g.Set] = true })
	return errors.Join(
		c.Store.Expire(ctx, keyClosed, before, nil),
		c.Store.Expire(ctx, keyApproval, before, nil),
		c.Store.Expire(ctx, keyReason, before, nil),
		c.Store.Expire(ctx, keySet, now.Add(-2*setRefresh), func(key string) bool { return used[key] }),
		c.Store.Expire(ctx, keyScanRecord, before, func(key string) bool {
			a, _, ok := c.Replica.State().Member(strings.TrimPrefix(key, keyScanRecord))
			return ok && (a.RevokedAt.IsZero() || a.RevokedAt.After(before))
		}),
	)
}
