package execute

import (
	"maps"
	"sync"

	"redflag/agent/fetch"
	"redflag/agent/journal"
	"redflag/api"
)

// pins are the files that commands have fetched ahead. The mirror keeps them beside its quota, because a machine
// that is ready must not need its link again.
type pins struct {
	mu        sync.Mutex
	byCommand map[string]map[string]int64 // see journal.Entry.Pinned
}

// loadPins returns the pins of the unfinished commands. Run reports a journal that cannot be read.
func loadPins(j *journal.Journal) *pins {
	p := &pins{byCommand: map[string]map[string]int64{}}
	ids, _ := j.Held()
	for _, id := range ids {
		if en, _ := j.Get(id); en != nil {
			p.set(id, en.Pinned)
		}
	}
	return p
}

func (p *pins) set(command string, files map[string]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byCommand[command] = files; len(files) == 0 {
		delete(p.byCommand, command)
	}
}

// pin adds packages of a set to the pins of a task, with the lists that their install reads.
func (e *Executor) pin(t *task, set *api.PatchSet, packages []fetch.Needed) {
	files := map[string]int64{}
	maps.Copy(files, t.Pinned)
	for _, p := range packages {
		files[p.SHA256] = p.Size
	}
	for _, index := range set.Indexes {
		for _, c := range append([]api.Content{index.Content}, index.Lists...) {
			if e.mirror.Has(c) {
				files[c.SHA256] = c.Size
			}
		}
	}
	t.Pinned = files
	e.pins.set(t.cmd.ID, files)
}

// Pinned implements fetch.Commands.
func (e *Executor) Pinned(sha256 string) bool {
	e.pins.mu.Lock()
	defer e.pins.mu.Unlock()
	for _, files := range e.pins.byCommand {
		if _, ok := files[sha256]; ok {
			return true
		}
	}
	return false
}

// PinnedBytes implements fetch.Commands.
func (e *Executor) PinnedBytes() (sum int64) {
	e.pins.mu.Lock()
	defer e.pins.mu.Unlock()
	for _, files := range e.pins.byCommand {
		for _, size := range files {
			sum += size
		}
	}
	return sum
}
