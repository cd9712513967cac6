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
	standings

	closed map[string][]gap
	read   uint64 // one more than Advisories.Changes at the last review
	// lastScans is from the replicated state, as of the last review.
	lastScans map[string]lastScan
	orders    orders // since the last review
	buffer    []byte // for nameOf
}

// lastScan is what readers need of a machine's last scan besides its updates.
type lastScan struct {
	at               time.Time
	manager, restart string
	servicesUnknown  bool
}

// load reads all standings, and the gaps that have ended since a time. The caller may add and replace standings, but
// must not change their slices.
func (c *Compliance) load(ctx context.Context, since time.Time) (*history, error) {
	stored, err := c.stored.read(ctx, c.Store)
	h := &history{standings: stored, closed: map[string][]gap{}, lastScans: map[string]lastScan{}}
	if err != nil {
		return h, err
	}
	return h, c.loadClosed(ctx, h, since)
}

// loadClosed adds the gaps that have ended since a time, except for those that are still open in the standings.
func (c *Compliance) loadClosed(ctx context.Context, h *history, since time.Time) error {
	return c.Store.EachSince(ctx, keyClosed, since, func(r observed.Record) {
		var byAgent map[string][]gap
		if r.Seq > h.position || !r.Decode(&byAgent) {
			return
		}
		for agent, gaps := range byAgent {
			for i := range gaps {
				gaps[i].fixes = h.sets[gaps[i].Set]
			}
			h.addClosed(agent, gaps)
		}
	})
}

// present returns the standings with the scans that the leader has not recorded yet. Requests that arrive together, as
// those of a page do, share the work, so the caller must not change the result.
func (c *Compliance) present(ctx context.Context, now time.Time) (*history, error) {
	shared, err, _ := c.reading.Do(fmt.Sprint(c.Version(), now.Unix()), func() (any, error) {
		ctx := context.WithoutCancel(ctx)
		h, err := c.load(ctx, now)
		if err == nil {
			c.catchUp(ctx, h, now)
		}
		return h, err
	})
	return shared.(*history), err
}

// since is present with the gaps that have ended since a time.
func (c *Compliance) since(ctx context.Context, from, now time.Time) (*history, error) {
	present, err := c.present(ctx, now)
	if err != nil {
		return nil, err
	}
	h := *present
	h.closed = map[string][]gap{}
	err = c.loadClosed(ctx, &h, from)
	for agent, gaps := range present.closed {
		h.addClosed(agent, gaps)
	}
	return &h, err
}

func (h *history) eachGap(f func(*gap)) {
	for agent, s := range h.scanRecords {
		s.eachOpenGap(f)
		for i := range h.closed[agent] {
			f(&h.closed[agent][i])
		}
	}
}

// addClosed adds each gap only once, because a new leader may close a gap a second time.
func (h *history) addClosed(agent string, gaps []gap) {
	for _, g := range gaps {
		if !slices.ContainsFunc(h.closed[agent], func(o gap) bool { return o.Since == g.Since && o.Set == g.Set }) {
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
		g := &gaps[i]
		if g.Set = h.nameOf(g.fixes); h.sets[g.Set] == nil {
			h.sets[g.Set] = g.fixes
		}
		g.fixes = h.sets[g.Set]
	}
}

// nameOf returns the hash of a set.
func (h *history) nameOf(fixes []fix) string {
	b := h.buffer[:0]
	for i := range fixes {
		f := &fixes[i]
		for _, word := range []string{f.Name, f.Arch, f.Installed, f.Needed, f.Version} {
			b = append(append(b, word...), ' ')
		}
		b = append(append(b, f.ID...), '\n')
		if f.Kept != "" {
			b = fmt.Appendln(b, f.Kept, f.KeptSince, f.KeptUntil)
		}
		if f.Replaced != "" {
			b = fmt.Appendln(b, f.Replaced, f.ReplacedAt)
		}
		if f.Wait.Entry != "" {
			b = fmt.Appendln(b, f.Wait, f.EarlierWait)
		}
	}
	h.buffer = b
	sum := sha256.Sum256(b)
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// catchUp adds the revocations, enrolments and scans of the replicated state that the history lacks, and returns their agents.
func (c *Compliance) catchUp(ctx context.Context, h *history, now time.Time) (changed []string) {
	changed, unrecorded := c.review(ctx, h, now)
	return c.addScans(ctx, h, unrecorded, changed, now)
}

// review is the part of catchUp that goes through the whole fleet. It leaves out new scans, and returns their agents.
func (c *Compliance) review(ctx context.Context, h *history, now time.Time) (changed, unrecorded []string) {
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
	clear(h.lastScans)
	h.orders = orders{}
	st.EachScan(func(agent string, inv *api.Inventory, patches []*state.Patch) {
		h.lastScans[agent] = lastScan{inv.At.UTC(), inv.Manager, restartWords(inv), inv.ServicesUnknown}
		switch before := h.scanRecords[agent]; {
		case before.Scan != stampOf(inv):
			unrecorded = append(unrecorded, agent)
		case before.Doubt, news && before.spellAt(now.Unix()).Cause != "": // other causes hide an unread changelog
			if c.addScan(ctx, h, agent, inv, patches, now) {
				changed = append(changed, agent)
			}
		}
	})
	return changed, unrecorded
}

// addScans adds the last scans of some agents. It returns changed with the agents whose standings have changed.
func (c *Compliance) addScans(ctx context.Context, h *history, agents, changed []string, now time.Time) []string {
	c.Replica.State().EachScanOf(agents, func(agent string, inv *api.Inventory, patches []*state.Patch) {
		if c.addScan(ctx, h, agent, inv, patches, now) {
			changed = append(changed, agent)
		}
	})
	slices.Sort(changed)
	return slices.Compact(changed)
}

// addScan adds the last scan of an agent, and reports whether that has changed its standing.
func (c *Compliance) addScan(ctx context.Context, h *history, agent string, inv *api.Inventory, patches []*state.Patch, now time.Time) bool {
	a, _, member := c.Replica.State().Member(agent)
	before, recorded := h.scanRecords[agent]
	if recorded && member { // the machine may have been replaced since the review
		before, _ = before.following(&a)
	}
	sc := c.scanOf(ctx, &a, inv, patches)
	sc.older = h.orders.of(inv.Manager)
	next, closed := before.advance(sc, now.Unix())
	if !before.outdatedBy(sc, now.Unix()) && len(closed) == 0 && countFixes(next.Open) == countFixes(before.Open) {
		return false
	}
	h.put(agent, next, closed)
	return true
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
		stamp: stampOf(inv), at: max(inv.At.Unix(), inv.Failed.Unix(), enrolled), answered: inv.Manager != "" && !inv.Unknown(),
		caveat: c.Advisories.Caveat(ctx, inv, patches), restart: inv.Restart() != "",
		enrolled: a.EnrolledAt.UnixMicro(), newest: func(name, arch string) string { return c.Inventory.Newest(a.ID, name, arch) },
	}
	sc.caveat.Reason = text.Head(sc.caveat.Reason, maxSpellReason)
	sc.offers = make([]offer, 0, len(patches))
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
	defer c.stored.forget()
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
