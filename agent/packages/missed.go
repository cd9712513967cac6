package packages

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/agent/packages/lists"
	"redflag/internal/base/durable"
)

const (
	// fileMissed holds the sources that the last refresh has missed, if there are any.
	fileMissed = "failing"
	maxMissed  = 1 << 20 // bytes
)

// missed has the sources that a refresh has not reached, by name, each with the time of the first refresh in a
// row that has missed it.
type missed map[string]time.Time

// pause returns the time between the refresh at last and the next one. It doubles with each refresh that misses a
// source, so that a source that stays dead does not cost a metered link a refresh a day.
func (ms missed) pause(last time.Time, longest time.Duration) time.Duration {
	for _, since := range ms {
		longest = min(longest, max(last.Sub(since), RefreshPause))
	}
	return longest
}

// all returns the record of a refresh that begins now and misses all sources. These describe the machine's own
// lists: once the machine has refreshed them all, earlier failures no longer count.
func (ms missed) all(sources []lists.Source, now time.Time) missed {
	next := missed{}
	for _, s := range sources {
		since, ok := ms[s.Name]
		if !ok || since.After(now) || !slices.ContainsFunc(sources, func(s lists.Source) bool { return s.Checked.Before(since) }) {
			since = now
		}
		next[s.Name] = since
	}
	return next
}

// readMissed returns what the last refresh has missed. A record that cannot be read counts as empty.
func (m *Machine) readMissed() (ms missed) {
	b, err := durable.ReadFile(filepath.Join(m.AgentLists, fileMissed), maxMissed)
	if err != nil || json.Unmarshal(b, &ms) != nil {
		return nil
	}
	return ms
}

func (m *Machine) writeMissed(ms missed) error {
	path := filepath.Join(m.AgentLists, fileMissed)
	if len(ms) == 0 {
		return os.RemoveAll(path)
	}
	b, err := json.Marshal(ms)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, b, 0o600)
}
