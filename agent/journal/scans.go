package journal

import (
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

// The time of the last scan that had an answer. The first such scan creates the bucket.
var (
	bucketScans = []byte("scans")
	keyLastScan = []byte("last")
)

// LastScan returns when a scan last had an answer, or zero.
func (j *Journal) LastScan() (at time.Time, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		if b := tx.Bucket(bucketScans); b != nil {
			return at.UnmarshalText(b.Get(keyLastScan))
		}
		return nil
	})
	return at, err
}

// ReportScan enqueues the result of a scheduled scan. It replaces one that still waits, so that
// a machine without a link does not collect them.
func (j *Journal) ReportScan(inv *api.Inventory) error {
	report := newReport("", api.StateSucceeded)
	report.Inventory = inv.Trim()
	err := j.write(func(tx *bolt.Tx) error {
		var waiting []byte
		err := walkOutbox(tx, func(key []byte, r api.Report) error {
			if r.CommandID == "" {
				waiting = slices.Clone(key)
			}
			return nil
		})
		if err == nil && waiting != nil {
			err = tx.Bucket(bucketOutbox).Delete(waiting)
		}
		if err != nil {
			return err
		}
		return enqueueScan(tx, report)
	})
	if err != nil {
		return fmt.Errorf("journal scan: %w", err)
	}
	return nil
}

// enqueueScan enqueues a report, and notes the time of its scan if it has one with an answer.
func enqueueScan(tx *bolt.Tx, r api.Report) error {
	if err := enqueue(tx, r); err != nil || r.Inventory == nil || r.Inventory.Unknown() {
		return err
	}
	b, err := tx.CreateBucketIfNotExists(bucketScans)
	if err != nil {
		return err
	}
	return b.Put(keyLastScan, []byte(r.At.Format(time.RFC3339Nano)))
}
