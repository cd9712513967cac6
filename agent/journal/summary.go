package journal

import (
	"encoding/json"

	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

// bucketSummary has the summary of the last scan, also of a failed one. That cannot be in bucketScans, which has
// only the times of scans with a result.
var (
	bucketSummary = []byte("summary")
	keySummary    = []byte("last")
)

func putScanSummary(tx *bolt.Tx, inv *api.Inventory) error {
	summary, err := json.Marshal(api.Inventory{
		At: inv.At, Manager: inv.Manager, Refreshed: inv.Refreshed, Pending: inv.Pending, Security: inv.Security,
		Problem: inv.Problem, Blind: inv.Blind, Reboot: inv.Reboot, Services: inv.Services,
	})
	if err != nil {
		return err
	}
	b, err := tx.CreateBucketIfNotExists(bucketSummary)
	if err != nil {
		return err
	}
	return b.Put(keySummary, summary)
}

// ScanSummary returns the counts and caveats of the last scan, or nil.
func (j *Journal) ScanSummary() (inv *api.Inventory, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		if b := tx.Bucket(bucketSummary); b != nil {
			return json.Unmarshal(b.Get(keySummary), &inv)
		}
		return nil
	})
	return inv, err
}

// LastChange returns the last finished command that was to change the machine and was not cancelled, or nil.
func (j *Journal) LastChange() (last *Entry, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		finished := tx.Bucket(bucketFinished).Cursor()
		for key, id := finished.Last(); key != nil; key, id = finished.Prev() {
			e, err := getEntry(tx, string(id))
			if err != nil {
				return err
			}
			ran := e != nil && e.Final != nil && e.State != api.StateCancelled
			if ran && e.Command.Kind.ChangesMachine() {
				last = e
				break
			}
		}
		return nil
	})
	return last, err
}
