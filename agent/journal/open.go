package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	bolt "go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"redflag/api"
	"redflag/internal/base/durable"
)

// errCorrupt says that the file is damaged, or is not a journal.
var errCorrupt = errors.New("the journal is damaged")

// errEmpty says that the database is empty.
var errEmpty = errors.New("the journal is empty")

// Open opens or creates the journal and reads all of it once. It renames a damaged file,
// never deletes it, and returns an error. An operator, or a supervisor that restarts the
// agent, can then continue with an empty journal. On a read-only file system the journal can only
// be read, until it is opened again.
func Open(path string) (*Journal, error) {
	j, err := tryOpen(path)
	if err == nil {
		return j, nil
	}
	if !errors.Is(err, errCorrupt) {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	aside := path + ".corrupt-" + time.Now().UTC().Format("20060102T150405.000Z")
	if rerr := os.Rename(path, aside); rerr != nil {
		return nil, fmt.Errorf("open journal: %w, and it cannot be renamed: %w", err, rerr)
	}
	return nil, api.Errorf(api.CodeInternal, "open journal: %v; the file is now %s", err, aside).
		WithHint("start the agent again to continue with an empty journal; commands without a report may then run twice")
}

// tryOpen opens the file. bbolt panics or causes a memory fault on some kinds of
// damage; both become errCorrupt.
func tryOpen(path string) (j *Journal, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errCorrupt, p)
		}
	}()
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: time.Second, FreelistType: bolt.FreelistMapType})
	if durable.IsReadOnly(err) {
		if db, err = bolt.Open(path, 0o600, &bolt.Options{Timeout: time.Second, ReadOnly: true}); errors.Is(err, os.ErrNotExist) {
			err = durable.ErrReadOnly
		}
	}
	if err != nil {
		if isCorruption(path, err) {
			err = fmt.Errorf("%w: %w", errCorrupt, err)
		}
		return nil, err
	}
	err = db.View(readAll) // before the first write, which would alter a damaged file
	if errors.Is(err, errEmpty) {
		err = db.Update(makeBuckets)
	} else if err != nil {
		err = fmt.Errorf("%w: %w", errCorrupt, err)
	}
	if err != nil {
		_ = db.Close()
		return nil, err
	}
	j = &Journal{db: db}
	j.keepReserve()
	return j, nil
}

// isCorruption reports whether err means a damaged file, and not a temporary problem such
// as a full disk.
func isCorruption(path string, err error) bool {
	for _, damage := range []error{berrors.ErrInvalid, berrors.ErrVersionMismatch, berrors.ErrChecksum} {
		if errors.Is(err, damage) {
			return true
		}
	}
	// bbolt has no error value for a file that is shorter than its header.
	info, serr := os.Stat(path)
	return serr == nil && info.Size() > 0 && info.Size() < int64(2*os.Getpagesize())
}

var buckets = [][]byte{bucketCommands, bucketHeld, bucketFinished, bucketOutbox}

func makeBuckets(tx *bolt.Tx) error {
	for _, name := range buckets {
		if _, err := tx.CreateBucketIfNotExists(name); err != nil {
			return err
		}
	}
	return nil
}

// readAll decodes every value, to find damage now and not in the middle of a command.
func readAll(tx *bolt.Tx) error {
	if name, _ := tx.Cursor().First(); name == nil {
		return errEmpty
	}
	for _, name := range buckets {
		if tx.Bucket(name) == nil {
			return fmt.Errorf("the bucket %s is missing", name)
		}
	}
	commands := tx.Bucket(bucketCommands)
	err := commands.ForEach(func(id, value []byte) error {
		if err := json.Unmarshal(value, &Entry{}); err != nil {
			return fmt.Errorf("decode command %q: %w", id, err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, name := range [][]byte{bucketHeld, bucketFinished} {
		err := tx.Bucket(name).ForEach(func(_, id []byte) error {
			if commands.Get(id) == nil {
				return fmt.Errorf("command %q has no entry", id)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return walkOutbox(tx, func([]byte, api.Report) error { return nil })
}

// Inspect lets read look at the journal of a stopped agent. It changes no file, and fails while the agent runs.
func Inspect(path string, read func(*Journal)) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errCorrupt, p)
		}
	}()
	db, err := bolt.Open(path, 0o600, &bolt.Options{Timeout: 100 * time.Millisecond, ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // nothing was written
	read(&Journal{db: db})
	return nil
}
