package journal

import (
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

// The bucket and key for the time of the last scan that got a result. The first such scan creates the bucket.
// A stored journal may have the key "last" too. It is ignored, because nodes discard the scans of an agent that is too old for
// them, so that the updated agent must not wait for the next interval.
var (
	bucketScans = []byte("scans")
	keyLastScan = []byte("latest")
)

// LastScan returns the time of the last scan that got a result, or zero.
func (j *Journal) LastScan() (at time.Time, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		if b := tx.Bucket(bucketScans); b != nil && b.Get(keyLastScan) != nil {
			return at.UnmarshalText(b.Get(keyLastScan))
		}
		return nil
	})
	return at, err
}

// ReportScan enqueues the result of a scheduled scan. It replaces an unsent result, so that
// results do not pile up on a machine without a link.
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

// enqueueScan enqueues a report. If the report has a scan with a result, it records the time of that scan.
func enqueueScan(tx *bolt.Tx, r api.Report) error {
	if err := enqueue(tx, r); err != nil || r.Inventory == nil {
		return err
	}
	if err := putScanSummary(tx, r.Inventory); err != nil || r.Inventory.Unknown() {
		return err
	}
	b, err := tx.CreateBucketIfNotExists(bucketScans)
	if err != nil {
		return err
	}
	return b.Put(keyLastScan, []byte(r.At.Format(time.RFC3339Nano)))
}
