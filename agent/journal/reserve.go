package journal

import (
	"os"

	bolt "go.etcd.io/bbolt"

	"redflag/internal/base/durable"
)

// reserve is the free space in bytes inside the journal's file. With it the agent can still
// record and report what it does when the disk is full.
const reserve = 1 << 20

var bucketReserve = []byte("reserve") // exists only while keepReserve runs

// ReadOnly reports whether the journal was opened on a read-only file system.
func (j *Journal) ReadOnly() bool { return j.db.IsReadOnly() }

// write changes the journal.
func (j *Journal) write(change func(*bolt.Tx) error) error {
	if j.ReadOnly() {
		return durable.ErrReadOnly
	}
	err := j.db.Update(change)
	j.keepReserve()
	return err
}

// keepReserve enlarges the file if less than half of the reserve is left. It writes a large
// value and deletes it: the database never gives the space back to the disk, and uses it for
// the next changes. On a full disk it does nothing.
func (j *Journal) keepReserve() {
	stats := j.db.Stats()
	if (stats.FreePageN+stats.PendingPageN)*os.Getpagesize() >= reserve/2 {
		return
	}
	err := j.db.Update(func(tx *bolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketReserve)
		if err != nil {
			return err
		}
		return b.Put(bucketReserve, make([]byte, reserve))
	})
	if err == nil {
		_ = j.db.Update(func(tx *bolt.Tx) error { return tx.DeleteBucket(bucketReserve) }) // on failure, the next call tries again
	}
}
