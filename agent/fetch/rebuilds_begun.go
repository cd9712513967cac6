package fetch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/wire/waits"
	"redflag/p2p/contentstore"
)

// Once a machine has begun to download a package's delta, it keeps to that format, even if its free memory, its link or its
// neighbours change. Otherwise the bytes so far would be wasted.

const (
	// begunLife is how long a record is kept. It is long enough for a download that waits for the next month's data cap.
	begunLife = 62 * 24 * time.Hour
	maxBegun  = 1 << 10 // bytes of a record
	// A delta waits for memory for memoryPatience at most, because its update may be urgent. memoryPause is the time
	// between two attempts.
	memoryPatience = 6 * time.Hour
	memoryPause    = time.Minute
)

// begun is the record of a delta whose download has begun.
type begun struct {
	Form deltaproto.Form `json:"form"`
	// ShortSince is when the machine first lacked the memory to apply the delta.
	ShortSince time.Time `json:"short_since,omitzero"`
}

// begunDeltas stores one record for each delta whose download has begun, in a file named by the SHA-256 of the result. Errors
// are ignored, because a lost record costs at most another delta.
type begunDeltas struct{ dir string }

// path returns the file with the record for the delta to c.
func (d begunDeltas) path(c api.Content) string { return filepath.Join(d.dir, c.SHA256) }

// get reads the record for the delta to c, and reports whether there is one.
func (d begunDeltas) get(c api.Content) (note begun, ok bool) {
	err := durable.ReadJSON(d.path(c), maxBegun, &note)
	return note, err == nil
}

// has reports whether the download of a delta to c has begun.
func (d begunDeltas) has(c api.Content) bool {
	_, ok := d.get(c)
	return ok
}

// put writes the record for the delta to c.
func (d begunDeltas) put(c api.Content, note begun) {
	_ = os.MkdirAll(d.dir, 0o700)
	_ = durable.WriteJSON(d.path(c), note)
}

// begin records that the download of a delta to c begins in a form. An existing record of the same form stays as it is.
func (d begunDeltas) begin(c api.Content, form deltaproto.Form) {
	if note, _ := d.get(c); note.Form != form {
		d.expire()
		d.put(c, begun{Form: form})
	}
}

// end removes the record for the delta to c.
func (d begunDeltas) end(c api.Content) { _ = os.Remove(d.path(c)) }

// expire removes the records that are older than begunLife.
func (d begunDeltas) expire() {
	files, _ := os.ReadDir(d.dir)
	for _, file := range files {
		if info, err := file.Info(); err == nil && time.Since(info.ModTime()) > begunLife {
			_ = os.Remove(filepath.Join(d.dir, file.Name()))
		}
	}
}

// formFor returns the format in which to request the delta to a package: that of a download which has begun, or else the best
// one for this machine.
func (r *rebuilds) formFor(c api.Content) deltaproto.Form {
	if note, ok := r.begun.get(c); ok {
		return note.Form
	}
	return r.formChoice(r.memoryWhenIdle()).Form()
}

// applyWhenMemoryAllows calls apply, which rebuilds a file from a delta. If the machine lacks the memory, the function pauses and
// tries again, for at most memoryPatience and as long as checkStillNeeded returns nil. Only the download of a command waits like
// this. Other callers get contentstore.ErrHeld, which keeps them from fetching the whole file after the site has already paid for
// the delta.
func (r *rebuilds) applyWhenMemoryAllows(ctx context.Context, d *download, c api.Content, apply, checkStillNeeded func() error) error {
	for {
		err := apply()
		note, ok := r.begun.get(c)
		if !ok || !errors.Is(err, rebuild.ErrMemory) {
			return err
		}
		if note.ShortSince.IsZero() {
			note.ShortSince = time.Now()
			r.begun.put(c, note)
			telemetry.For(ctx, r.log).Warn("delta waits for memory", "sha256", c.SHA256, "name", contentstore.ItemOf(c).Name, telemetry.KeyError, err)
		}
		if time.Since(note.ShortSince).Abs() >= memoryPatience { // the clock may have been set back
			return err
		}
		if d.job == nil && !r.jobs.mayWaitForLink(d) {
			return fmt.Errorf("%w: %w; try again later, or set %s=%s", contentstore.ErrHeld, err, api.SettingAgentDeltas, api.DeltasNever)
		}
		end := r.jobs.beginPause(d, waits.Memory)
		slept := backoff.Sleep(ctx, memoryPause)
		end()
		if !slept {
			return context.Cause(ctx)
		}
		if err := checkStillNeeded(); err != nil {
			return err
		}
	}
}
