package meter

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
)

// A crash loses what was counted since the last save: leastStep bytes, or a stepShare of the traffic since the last
// tick of savePause, and never more than savePause of it. It also loses what passes during saveGap and the save itself.
const (
	leastStep = 64 << 10
	stepShare = 50
	savePause = 15 * time.Minute
	// saveGap is the least time between two saves, for a fast network.
	saveGap = 100 * time.Millisecond
	maxFile = 4 << 10
)

// File is the name of the saved counts in the data directory of an agent, or of a node inside a site.
const File = "meter.json"

// Load continues with the counts in a file, if there is one. Call it before the first connection.
func (m *Meter) Load(path string) error {
	var saved api.LinkMeter
	err := durable.ReadJSON(path, maxFile, &saved)
	if err == nil {
		m.change(func() { m.reading = saved })
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Keep saves the counts to a file until ctx ends, and once more then. It passes each failure to failed,
// unless the save before has failed too.
func (m *Meter) Keep(ctx context.Context, path string, failed func(error)) {
	var last error
	var saved api.LinkMeter
	calm := Counts(m.Read().Bytes).Total()
	pause := time.NewTicker(savePause)
	defer pause.Stop()
	for running := true; running; backoff.Sleep(ctx, saveGap) {
		total := Counts(saved.Bytes).Total()
		step := max(leastStep, (total-calm)/stepShare)
		m.untilSave.Store(step)
		select {
		case <-m.saveNow:
		case <-pause.C:
			calm, step = max(calm, total), 0
		case <-ctx.Done():
			running, step = false, 0
		}
		now := m.Read()
		if Counts(now.Bytes).Total()-total+now.Files-saved.Files <= step/2 { // the signal is from before the last save
			continue
		}
		err := durable.WriteJSON(path, now)
		if err != nil && last == nil {
			failed(err)
		}
		if err == nil {
			saved = now
		}
		last = err
	}
}

// passed wakes Keep once enough bytes have passed.
func (m *Meter) passed(bytes int64) {
	if m.untilSave.Add(-bytes) < 0 {
		select {
		case m.saveNow <- struct{}{}:
		default:
		}
	}
}
