package fetch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/durable"
	"redflag/internal/telemetry"
	"redflag/p2p/contentstore"
)

// Once a machine has begun to pay for a package's delta, it keeps to that form, whatever becomes of its memory, its
// link and its neighbours.

const (
	// begunLife covers a download that waits for the next month's allowance.
	begunLife = 62 * 24 * time.Hour
	maxBegun  = 1 << 10 // bytes of a note
	// A delta waits for memory for memoryPatience at most, because its update may be urgent. memoryPause is the time
	// between two attempts.
	memoryPatience = 6 * time.Hour
	memoryPause    = time.Minute
)

// begun is the note about a delta whose download has begun.
type begun struct {
	Form deltaproto.Form `json:"form"`
	// ShortSince is when the machine first lacked the memory to apply the delta.
	ShortSince time.Time `json:"short_since,omitzero"`
}

// begunDeltas keeps each note in a file that is named by the SHA-256 of the result. A lost note costs at most another
// delta, so errors are ignored.
type begunDeltas struct{ dir string }

func (d begunDeltas) path(c api.Content) string { return filepath.Join(d.dir, c.SHA256) }

func (d begunDeltas) get(c api.Content) (note begun, ok bool) {
	err := durable.ReadJSON(d.path(c), maxBegun, &note)
	return note, err == nil
}

func (d begunDeltas) has(c api.Content) bool {
	_, ok := d.get(c)
	return ok
}

func (d begunDeltas) put(c api.Content, note begun) {
	_ = os.MkdirAll(d.dir, 0o700)
	_ = durable.WriteJSON(d.path(c), note)
}

// begin notes the form of a download, unless it continues one.
func (d begunDeltas) begin(c api.Content, form deltaproto.Form) {
	if note, _ := d.get(c); note.Form != form {
		d.expire()
		d.put(c, begun{Form: form})
	}
}

func (d begunDeltas) end(c api.Content) { _ = os.Remove(d.path(c)) }

func (d begunDeltas) expire() {
	files, _ := os.ReadDir(d.dir)
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > begunLife {
			_ = os.Remove(filepath.Join(d.dir, f.Name()))
		}
	}
}

// formFor returns the form in which to request the delta to a package.
func (m *Mirror) formFor(c api.Content) deltaproto.Form {
	if note, ok := m.begun.get(c); ok {
		return note.Form
	}
	return m.formChoice(m.memoryWhenIdle()).Form()
}

// retryForMemory calls apply again after each pause, while the machine lacks the memory for a begun delta.
func (m *Mirror) retryForMemory(ctx context.Context, c api.Content, apply func() error, pause func(shortage error) error) error {
	for {
		err := apply()
		note, ok := m.begun.get(c)
		if !ok || !errors.Is(err, rebuild.ErrMemory) {
			return err
		}
		if note.ShortSince.IsZero() {
			note.ShortSince = time.Now()
			m.begun.put(c, note)
			telemetry.For(ctx, m.log).Warn("delta waits for memory", "sha256", c.SHA256, "name", contentstore.ItemOf(c).Name, telemetry.KeyError, err)
		}
		if time.Since(note.ShortSince).Abs() >= memoryPatience { // the clock may have been set back
			return err
		}
		if err := pause(err); err != nil {
			return err
		}
	}
}

// outlastShortage lets the delta to a package wait for memory, while stillNeeded returns nil. Only a command waits.
// Other callers get contentstore.ErrHeld, so that they do not fetch the whole file.
func (m *Mirror) outlastShortage(ctx context.Context, c api.Content, apply, stillNeeded func() error) error {
	return m.retryForMemory(ctx, c, apply, func(shortage error) error {
		if !m.Patient(ctx) {
			return fmt.Errorf("%w: %w; try again later, or set %s=%s", contentstore.ErrHeld, shortage, api.SettingAgentDeltas, api.DeltasNever)
		}
		if !m.pauseForMemory(ctx) {
			return context.Cause(ctx)
		}
		return stillNeeded()
	})
}

// AwaitMemory lets the delta to a payload wait for memory, until deltas are turned off.
func (m *Mirror) AwaitMemory(ctx context.Context, payload api.Content, apply func() error) error {
	if !m.begun.has(payload) {
		m.begun.begin(payload, deltaproto.Compact) // any form will do: the store of payloads knows which one it has
	}
	err := m.retryForMemory(ctx, payload, apply, func(error) error {
		if !backoff.Sleep(ctx, memoryPause) {
			return context.Cause(ctx)
		}
		if m.cfg.Limits.Settings().Get(api.SettingAgentDeltas) == api.DeltasNever {
			return errOff
		}
		return nil
	})
	if ctx.Err() == nil {
		m.begun.end(payload)
	}
	return err
}

// pauseForMemory waits for the next attempt. It returns false if ctx ends first.
func (m *Mirror) pauseForMemory(ctx context.Context) bool {
	m.starved.Add(1)
	defer m.starved.Add(-1)
	return backoff.Sleep(ctx, memoryPause)
}

// WaitsForMemory reports whether the delta to a command's package waits for memory.
func (m *Mirror) WaitsForMemory() bool { return m.starved.Load() > 0 }
