package rollouts

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/node/commandarchive"
	"redflag/node/nodes"
	"redflag/node/web"
)

const (
	// archiveEvery is how often finished commands are written to the archive. They remain in
	// the replicated state for at least some minutes.
	archiveEvery = 10 * time.Second
	archiveBatch = 256
	// archiveRush replaces archiveEvery while more than a batch finishes in between. What ten seconds of a large rollout
	// leave would keep a processor from the polls for half a second.
	archiveRush = time.Second
	// archivePrefix marks a cursor in the archives, not in the replicated state.
	archivePrefix = "~"
)

// KeepHistory writes finished commands to this node's archive until ctx ends.
func (ro *Rollouts) KeepHistory(ctx context.Context) error {
	cursor := ro.archive.Cursor()
	for round := range ro.replica.Rounds(ctx, archiveEvery) {
		var err error
		for rush := true; rush && err == nil; {
			var batches int
			cursor, batches, err = ro.archiveAll(ctx, cursor)
			rush = batches > 1 && backoff.Sleep(ctx, archiveRush)
		}
		if err != nil && ctx.Err() == nil {
			ro.log.Error("finished commands not archived", telemetry.KeyError, err)
			round.Again()
		}
	}
	return nil
}

// archiveAll archives all commands after cursor, and returns the next cursor.
func (ro *Rollouts) archiveAll(ctx context.Context, cursor string) (_ string, batches int, _ error) {
	for ; ; batches++ {
		next, err := ro.archiveFrom(ctx, cursor)
		if err != nil || next == cursor {
			return cursor, batches, err
		}
		cursor = next
	}
}

// archiveFrom archives one batch of commands after cursor, and returns the next cursor.
func (ro *Rollouts) archiveFrom(ctx context.Context, cursor string) (string, error) {
	ended, next := ro.replica.State().EndedAfter(cursor, archiveBatch)
	records := make([]commandarchive.Record, 0, len(ended))
	for _, e := range ended {
		records = append(records, commandarchive.Record{Cursor: e.Cursor, Index: e.Index, Command: e.Command})
	}
	if err := ro.archive.Append(ctx, records, ro.replica.Settings().Bytes(api.SettingArchiveSize)); err != nil {
		return cursor, err
	}
	return next, nil
}

// archiveHere returns a page of this node's archive.
func (ro *Rollouts) archiveHere(ctx context.Context, q commandarchive.Query) (commandarchive.Page, error) {
	q.Limit = min(max(q.Limit, 1), web.MaxPage)
	return ro.archive.Find(ctx, q)
}

// MeshArchive returns a page of this node's archive to another node.
func (ro *Rollouts) MeshArchive(r *http.Request, q commandarchive.Query) (any, error) {
	return ro.archiveHere(r.Context(), q)
}

// archived returns a page of commands that are no longer in the replicated state, from the archives
// of all living nodes, and the cursor of the next page.
func (ro *Rollouts) archived(ctx context.Context, q commandarchive.Query) (found []api.Command, next string, err error) {
	own, err := ro.archiveHere(ctx, q)
	if err != nil {
		return nil, "", err
	}
	pages := []commandarchive.Page{own}
	for _, a := range nodes.Ask[commandarchive.Page](ctx, ro.nodes, nodes.Request{Path: "/v1/mesh/archive", Body: q}) {
		pages = append(pages, a.Value)
	}
	records, bound, more := mergeArchives(pages)
	for _, r := range records {
		if c, ok := ro.replica.State().Command(r.Command.ID); (!ok || c.Archived) && q.Filter.Matches(&r.Command) {
			r.Command.Archived = true
			found = append(found, r.Command)
		}
	}
	if more {
		next = archivePrefix + strconv.FormatUint(bound, 10)
	}
	return found, next, nil
}

// mergeArchives merges pages of several nodes, the newest records first and without duplicates. If
// a page is incomplete, records older than its end are left for the next page.
func mergeArchives(pages []commandarchive.Page) (all []commandarchive.Record, bound uint64, more bool) {
	for _, p := range pages {
		all = append(all, p.Records...)
		if p.More {
			bound, more = max(bound, p.Next), true
		}
	}
	slices.SortFunc(all, func(a, b commandarchive.Record) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(a.Command.ID, b.Command.ID))
	})
	all = slices.CompactFunc(all, func(a, b commandarchive.Record) bool {
		return a.Index == b.Index && a.Command.ID == b.Command.ID
	})
	return slices.DeleteFunc(all, func(r commandarchive.Record) bool { return r.Index < bound }), bound, more
}

// archiveCursor parses a cursor of archived. ok is false if it is a cursor in the replicated state.
func archiveCursor(after string) (before uint64, ok bool, err error) {
	digits, ok := strings.CutPrefix(after, archivePrefix)
	if !ok {
		return 0, false, nil
	}
	before, err = strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return 0, true, web.NotACursor(after)
	}
	return before, true, nil
}

// fromArchive looks in the archives for a command that is no longer in the replicated state.
func (ro *Rollouts) fromArchive(ctx context.Context, id string) (api.Command, bool) {
	rollout, agent, ok := api.SplitCommandID(id)
	if !ok {
		return api.Command{}, false
	}
	q := commandarchive.Query{ID: id, Filter: api.CommandList{Rollout: rollout, Agent: agent}, Limit: 1}
	for {
		found, next, err := ro.archived(ctx, q)
		if err != nil || (len(found) == 0 && next == "") {
			return api.Command{}, false
		}
		if len(found) > 0 {
			return found[0], true
		}
		before, _, err := archiveCursor(next)
		if err != nil || before == q.Before || ctx.Err() != nil {
			return api.Command{}, false
		}
		q.Before = before
	}
}
