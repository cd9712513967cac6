package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"redflag/api"
)

// Memory limits of the store, in bytes. The cache only grows with use. Pebble keeps two memtables allocated
// permanently, so they are small; a burst of writes may fill more of them.
const (
	cacheSize    = 32 << 20
	memTableSize = 2 << 20
	memTables    = 8
)

// ErrClosed means that the machine was closed.
var ErrClosed = errors.New("state machine is closed")

// Machine holds the replicated state. Apply and Restore must not run concurrently
// with each other; all other methods can be called at any time.
type Machine struct {
	fs   vfs.FS
	dir  string
	opts *pebble.Options
	db   *pebble.DB

	// mu makes readers see the index and the rows at the same entry. It is held for
	// one entry at a time, so readers wait only briefly.
	mu      stateLock
	index   *index
	closed  bool
	readers sync.WaitGroup // reading rows without mu
	applied atomic.Uint64
	level   atomic.Int64 // entry level that the cluster uses
	amends  bool         // Amend is running
	// nodes has the decoded rows of all nodes, which many periodic tasks read; nil after a change.
	nodes atomic.Pointer[[]api.Node]

	// broken is the first disk error. stopped is closed when it is set, and nothing
	// is applied after that.
	broken  atomic.Pointer[error]
	stopped chan struct{}

	payload atomic.Pointer[payloadSize]
}

// Entry is a log entry with its index.
type Entry struct {
	Index uint64
	Data  []byte
}

// Open opens the state in a directory and creates the directory if needed.
func Open(dir string) (*Machine, error) { return OpenFS(vfs.Default, dir) }

// OpenFS opens the state on a file system, such as one that simulates a loss of
// power.
func OpenFS(fs vfs.FS, dir string) (*Machine, error) {
	m := &Machine{fs: fs, dir: dir, stopped: make(chan struct{})}
	m.opts = m.options()
	var err error
	if m.db, err = pebble.Open(fs.PathJoin(dir, "db"), m.opts); err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}
	if err := m.load(); err != nil {
		return nil, errors.Join(fmt.Errorf("open state: %w", err), m.db.Close())
	}
	return m, nil
}

func (m *Machine) options() *pebble.Options {
	opts := &pebble.Options{
		FS:                          m.fs,
		DisableWAL:                  true, // the Raft log is the write-ahead log
		CacheSize:                   cacheSize,
		MemTableSize:                memTableSize,
		MemTableStopWritesThreshold: memTables,
		FormatMajorVersion:          pebble.FormatColumnarBlocks,
		Logger:                      discardLogger{},
		EventListener:               &pebble.EventListener{BackgroundError: m.fail},
	}
	// Pebble's default scheduler checks ten times a second whether the limit of concurrent compactions has risen.
	// This store's limit is constant, so use the variant of the scheduler that has no timer.
	opts.Experimental.CompactionScheduler = pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest()
	opts.EnsureDefaults() // Restore needs the defaults to write tables
	return opts
}

// load reads the applied index and the log level from the store, and builds the index in memory from the rows.
func (m *Machine) load() error {
	applied := uint64(0)
	known := false
	err := viewRow(m.db, keyApplied, func(b []byte) error {
		if len(b) != 8 {
			return fmt.Errorf("applied index has %d bytes", len(b))
		}
		applied = binary.BigEndian.Uint64(b)
		known = true
		return nil
	})
	if err == nil && !known { // a new state must have at least one row
		err = m.db.Set(keyApplied, make([]byte, 8), pebble.NoSync)
	}
	if err != nil {
		return err
	}
	x, err := loadIndex(m.db)
	if err != nil {
		return err
	}
	levels := levelsRow{Level: noLevel}
	if _, err := getRow(m.db, keyLevels, &levels); err != nil {
		return err
	}
	if levels.Level > Level { // this version is too old for the state, and would ignore the newer fields
		return fmt.Errorf("the cluster uses entries of level %d, and this version knows level %d: run the version that the other nodes run", levels.Level, Level)
	}
	m.index = x
	m.level.Store(int64(levels.Level))
	m.applied.Store(applied)
	return nil
}

// Apply applies entries in order and returns one Result for each. It skips entries that are already applied; their
// Result contains only the index. After an error the node must stop. The error wraps ErrCorrupt or
// ErrBelowFloor if this version cannot apply an entry, and otherwise comes from the disk. The entries before the failed
// entry stay applied.
func (m *Machine) Apply(entries ...Entry) ([]Result, error) {
	results := make([]Result, 0, len(entries))
	for _, e := range entries {
		r, err := m.apply(e)
		if err != nil {
			return results, fmt.Errorf("apply entry %d: %w", e.Index, err)
		}
		results = append(results, r)
	}
	return results, nil
}

// Amend changes the state of a stopped node, for example during a restore, by applying an entry that is not in the
// Raft log. The entry needs no operator's signature, because the caller already has access to the files.
func (m *Machine) Amend(entry []byte) error {
	m.amends = true
	defer func() { m.amends = false }()
	results, err := m.Apply(Entry{Index: m.Applied() + 1, Data: entry})
	if err != nil {
		return err
	}
	return results[0].Err()
}

func (m *Machine) apply(e Entry) (Result, error) {
	result := Result{Index: e.Index}
	if e.Index <= m.applied.Load() {
		return result, nil
	}
	if IsBelowFloor(m.Level()) {
		return result, ErrBelowFloor
	}
	now, b, err := decodeEntry(e.Data)
	if err != nil {
		return result, err
	}
	err = m.transact(e.Index, now, func(t *tx) { result = t.applyBody(b) })
	return result, err
}

// applyBody applies a decoded entry, unless it lacks the signature of an operator.
func (t *tx) applyBody(b body) Result {
	if refused := t.checkUnsignedEntry(b); refused != nil {
		t.auditRefusal("the leader", "unsigned change", b.entryType(), refused.Code)
		return Result{Index: t.index, Errors: singleResult(refused)}
	}
	errs := b.apply(t)
	return Result{Index: t.index, Errors: errs, Parts: t.parts, Outcomes: t.outcomes}
}

// transact makes the change of one log entry, and commits it.
func (m *Machine) transact(index uint64, now time.Time, change func(*tx)) error {
	if err := m.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return ErrClosed
	}
	t := &tx{
		machine: m, batch: m.db.NewIndexedBatch(), index: index, now: now,
		progress: map[string]*progressRow{}, offline: map[string]*activeRollout{}, assigned: map[*assignment]bool{},
	}
	change(t)
	if err := t.commit(); err != nil {
		m.fail(err)
		return err
	}
	if t.level > 0 {
		m.level.Store(int64(t.level))
	}
	m.applied.Store(t.index)
	return nil
}

// Applied returns the log index of the last applied entry.
func (m *Machine) Applied() uint64 { return m.applied.Load() }

// Err returns the first disk error, or nil. After an error nothing more is applied,
// and the results of reads are not reliable.
func (m *Machine) Err() error {
	if err := m.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// fail records the first disk error. The error is stored because it may occur in a read or in the background, where
// no caller could handle it.
func (m *Machine) fail(err error) {
	if err != nil && m.broken.CompareAndSwap(nil, &err) {
		close(m.stopped)
	}
}

// Flush makes all applied entries durable. It may run concurrently with Apply.
func (m *Machine) Flush() error {
	m.mu.RLock()
	closed := m.closed
	if !closed {
		m.readers.Add(1)
		defer m.readers.Done()
	}
	m.mu.RUnlock()
	if closed {
		return ErrClosed
	}
	return m.flush()
}

func (m *Machine) flush() error {
	if err := m.Err(); err != nil {
		return err
	}
	flushed, err := m.db.AsyncFlush()
	if err != nil {
		m.fail(err)
		return fmt.Errorf("flush state: %w", err)
	}
	select {
	case <-flushed:
		return nil
	case <-m.stopped: // stop waiting after a disk error, because Pebble would retry the flush forever
		return fmt.Errorf("flush state: %w", m.Err())
	}
}

// Close closes the store without flushing it, because the Raft log still has the entries that are not flushed. Close
// waits for running reads and open Snapshots. Later reads return nothing.
func (m *Machine) Close() error {
	m.lock()
	again := m.closed
	m.closed = true
	m.mu.Unlock()
	if again {
		return nil
	}
	m.readers.Wait()
	if err := m.db.Close(); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	return nil
}

// LastTick returns the time of the last Tick, or zero if there was none.
func (m *Machine) LastTick() time.Time {
	var row tickRow
	m.read(keyTick, &row)
	return row.At
}

// discardLogger discards the log messages of the store, because the state machine does
// not log.
type discardLogger struct{}

func (discardLogger) Infof(string, ...any)  {}
func (discardLogger) Errorf(string, ...any) {}

// Fatalf must not return. The store calls it when its files are inconsistent, and
// would damage them if it continued.
func (discardLogger) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// lock takes mu for writing. It also clears the cached list of nodes, because the caller may replace all rows.
func (m *Machine) lock() {
	m.mu.Lock()
	m.nodes.Store(nil)
}
