package images

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

const (
	// maxRemembered limits how many tags, and how many parts of images, are remembered.
	maxRemembered = 4096
	// saveDelay is how long changes are collected before they are written to the disk.
	saveDelay = 5 * time.Second
)

// memory stores what registries have told this machine directly. It must never store a claim by a
// node.
type memory struct {
	path string
	log  hclog.Logger

	writing sync.Mutex // keeps an older state from overwriting a newer one; taken before mu
	mu      sync.Mutex
	dirty   bool        // state has changes that are not on the disk
	timer   *time.Timer // of the next flush, or nil
	closed  bool
	state   memoryState
}

type memoryState struct {
	Tags  map[string]seenTag `json:"tags"`  // by URL
	Parts map[string]part    `json:"parts"` // by URL, which includes the digest
	// Images has the layers of the last images, by repository.
	Images map[string][][]layer `json:"images,omitempty"`
}

// seenTag is the last known resolution of a tag.
type seenTag struct {
	api.ImageDescriptor
	At time.Time `json:"at"`
	// Took is how long the registry took to answer.
	Took time.Duration `json:"took,omitempty"`
}

// part is a manifest or blob that a manifest refers to.
type part struct {
	Size int64 `json:"size"`
	// Granted says that this repository has given the part to this machine.
	Granted bool `json:"granted,omitempty"`
}

func openMemory(dataDir string, log hclog.Logger) *memory {
	m := &memory{path: filepath.Join(dataDir, "images", "memory.json"), log: log}
	_ = durable.ReadJSON(m.path, 16<<20, &m.state) // if the file is damaged, the registries are asked again
	if m.state.Tags == nil {
		m.state.Tags = map[string]seenTag{}
	}
	if m.state.Parts == nil {
		m.state.Parts = map[string]part{}
	}
	if m.state.Images == nil {
		m.state.Images = map[string][][]layer{}
	}
	return m
}

func (m *memory) tag(url string) (seenTag, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.state.Tags[url]
	return t, ok
}

func (m *memory) part(url string) (part, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p, ok := m.state.Parts[url]
	return p, ok
}

func (m *memory) putTag(url string, d api.ImageDescriptor, took time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	put(m.state.Tags, url, seenTag{d, time.Now().UTC(), took}, maxRemembered)
	m.save()
}

func (m *memory) forgetTag(url string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.state.Tags[url]; ok {
		delete(m.state.Tags, url)
		m.save()
	}
}

// putPart remembers a part. A granted part stays granted.
func (m *memory) putPart(url string, p part) {
	m.mu.Lock()
	defer m.mu.Unlock()
	old, ok := m.state.Parts[url]
	p.Granted = p.Granted || old.Granted && old.Size == p.Size
	if ok && old == p {
		return
	}
	put(m.state.Parts, url, p, maxRemembered)
	m.save()
}

func put[T any](in map[string]T, key string, value T, most int) {
	delete(in, key)
	for k := range in {
		if len(in) < most {
			break
		}
		delete(in, k) // evict an arbitrary entry; it can be looked up again
	}
	in[key] = value
}

// save has the state written after saveDelay. The caller holds mu.
func (m *memory) save() {
	if m.closed {
		return // the file may belong to a successor
	}
	if m.dirty = true; m.timer == nil {
		m.timer = time.AfterFunc(saveDelay, m.flush)
	}
}

// flush writes all changes so far to the disk. If that fails, the next flush tries again.
func (m *memory) flush() {
	m.writing.Lock()
	defer m.writing.Unlock()
	b, err := m.takeChanged()
	if b != nil {
		_ = os.Mkdir(filepath.Dir(m.path), 0o700) // a prefetch can come before the engines are configured
		err = durable.WriteFile(m.path, b, 0o600)
	}
	if err != nil {
		m.log.Warn("digests of images not written to the disk", telemetry.KeyError, err)
		m.mu.Lock()
		defer m.mu.Unlock()
		m.dirty = true
	}
}

// takeChanged returns the content of the file, or nil if nothing has changed since the last call.
func (m *memory) takeChanged() ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
	if !m.dirty {
		return nil, nil
	}
	m.dirty = false
	return json.Marshal(m.state)
}

// close writes the state for the last time.
func (m *memory) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.flush()
}
