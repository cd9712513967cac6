package fetch

import (
	"maps"
	"sync"

	"redflag/agent/journal"
	"redflag/api"
)

// pins are the cached files that commands have fetched ahead of their install. The cache keeps them in addition to its quota,
// because a machine that is ready must not need its link again.
type pins struct {
	mu        sync.Mutex
	byCommand map[string]map[string]int64 // see journal.Entry.Pinned
}

// loadPins reads from the journal which files the unfinished commands have pinned. It ignores errors, because the executor
// reports them.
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

// set replaces the pinned files of a command. files has their sizes by SHA-256.
func (p *pins) set(command string, files map[string]int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byCommand[command] = files
	if len(files) == 0 {
		delete(p.byCommand, command)
	}
}

// Pin keeps packages of a patch set in the cache until the job ends. It also keeps the package lists that the install reads. It
// returns the sizes of all pinned files by SHA-256, including those in earlier. The caller stores the result in the journal.
func (j *Job) Pin(earlier map[string]int64, set *api.PatchSet, packages []Needed) map[string]int64 {
	files := map[string]int64{}
	maps.Copy(files, earlier)
	for _, p := range packages {
		files[p.SHA256] = p.Size
	}
	for _, index := range set.Indexes {
		for _, c := range append([]api.Content{index.Content}, index.Lists...) {
			if j.fetcher.cache.has(c) {
				files[c.SHA256] = c.Size
			}
		}
	}
	j.fetcher.cache.pins.set(j.cmd.ID, files)
	return files
}

// has reports whether a command has pinned a file.
func (p *pins) has(sha256 string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, files := range p.byCommand {
		if _, ok := files[sha256]; ok {
			return true
		}
	}
	return false
}

// size returns the bytes of all pinned files.
func (p *pins) size() (sum int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, files := range p.byCommand {
		for _, size := range files {
			sum += size
		}
	}
	return sum
}
