package inventory

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"redflag/api"
	"redflag/node/access"
	"redflag/node/observed"
)

const (
	// A node begins a new dictionary when it starts, and when the current one reaches this age or size.
	// Versions that no machine has any more are therefore deleted with their dictionary.
	dictionaryLife = 30 * 24 * time.Hour
	dictionarySize = 1 << 18
	pageSize       = 1000 // packages

	// Limits of one agent: its reports, and the packages that it adds to the dictionary.
	reportsPerMinute   = 6
	reportBurst        = 60
	noveltiesPerMinute = 2
	noveltyBurst       = api.MaxPackages
)

// writer is the dictionary to which this node adds packages.
type writer struct {
	sync.Mutex
	id        string
	begun     time.Time
	positions map[string]int // by line
}

// Receive handles an agent's package report.
func (inv *Inventory) Receive(r *http.Request, report api.PackageReport) (any, error) {
	return inv.receive(r.Context(), access.Identity(r.Context()).ID, report)
}

func (inv *Inventory) receive(ctx context.Context, agent string, report api.PackageReport) (api.PackageReceipt, error) {
	if !inv.reports.Allow(agent, time.Now(), reportsPerMinute, reportBurst) {
		return api.PackageReceipt{}, api.Errorf(api.CodeRateLimited, "%s reports its packages too often", agent)
	}
	inv.writer.Lock() // held while unpacking too, which bounds memory when the whole fleet reports at once
	defer inv.writer.Unlock()
	if err := ctx.Err(); err != nil {
		return api.PackageReceipt{}, err
	}
	if l, _ := inv.listOf(agent); l == nil || l.Digest != report.Digest {
		lines, known, err := inv.resolve(agent, report)
		if err != nil || !known {
			return api.PackageReceipt{}, err
		}
		if err := inv.put(ctx, agent, lines); err != nil {
			return api.PackageReceipt{}, err
		}
	}
	l, _ := inv.listOf(agent)
	return api.PackageReceipt{Stored: true, Copied: l != nil && (inv.copied(l.seq) || len(inv.replica.State().Nodes()) == 1)}, nil
}

// resolve returns the list that a report describes. known is false if it refers to an unknown list.
func (inv *Inventory) resolve(agent string, report api.PackageReport) (lines api.PackageLines, known bool, err error) {
	if len(report.Changes) == 0 {
		lines, known = inv.find(agent, report.Digest)
		return lines, known, nil
	}
	if report.Base != "" {
		if lines, known = inv.find(agent, report.Base); !known {
			return nil, false, nil
		}
	}
	lines, err = report.Apply(lines)
	return lines, true, err
}

// find returns the list with a digest, which may be the agent's own list or another machine's.
func (inv *Inventory) find(agent, digest string) (lines api.PackageLines, ok bool) {
	inv.mu.RLock()
	defer inv.mu.RUnlock()
	l := inv.lists[agent]
	if l == nil || l.Digest != digest {
		if l = inv.byDigest[digest]; l == nil {
			return nil, false
		}
	}
	dictionary := inv.dictionaries[l.Dictionary]
	for i := range l.Packages.below(len(dictionary)) {
		lines = append(lines, dictionary[i].Line())
	}
	slices.Sort(lines)
	return lines, lines.Digest() == digest
}

// put stores a list, and the packages that the dictionary lacks. The caller holds the writer's lock.
func (inv *Inventory) put(ctx context.Context, agent string, lines api.PackageLines) error {
	w, now := &inv.writer, time.Now().UTC() // without the monotonic clock, like the records' times
	if now.Sub(w.begun) > dictionaryLife || len(w.positions) > dictionarySize {
		w.id, w.begun, w.positions = rand.Text()[:12], now, map[string]int{}
	}
	var added []string
	positions := make([]int, len(lines))
	for i, line := range lines {
		at, ok := w.positions[line]
		if !ok {
			at, added = len(w.positions)+len(added), append(added, line)
		}
		positions[i] = at
	}
	if len(added) > 0 && !inv.novelties.AllowN(agent, now, len(added), noveltiesPerMinute, noveltyBurst) {
		return api.Errorf(api.CodeRateLimited, "%s has reported too many packages that no other machine has", agent)
	}
	var entries []observed.Entry
	for part := range slices.Chunk(added, pageSize) {
		first := len(w.positions) + len(entries)*pageSize
		entries = append(entries, observed.Entry{Key: fmt.Sprintf("%s%s/%06d", keyPage, w.id, first), Value: page{w.id, first, part}})
	}
	a, _, _ := inv.replica.State().Member(agent)
	l := list{Dictionary: w.id, Packages: newNumbers(slices.Clone(positions)), Digest: lines.Digest(), Enrolled: max(0, a.EnrolledAt.UnixMicro())}
	entries = append(entries, inv.changeTo(agent, l, lines, positions, now)...)
	if err := inv.store.Put(ctx, append(entries, observed.Entry{Key: keyList + agent, Value: l})...); err != nil {
		return err
	}
	for _, line := range added {
		w.positions[line] = len(w.positions)
	}
	return nil
}
