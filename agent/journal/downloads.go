package journal

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	bolt "go.etcd.io/bbolt"

	"redflag/api"
)

// keepForRetry is how long the downloads of a command stay after it has failed or was given back.
const keepForRetry = 7 * 24 * time.Hour

// bucketDownloads maps a command ID to its download. The first download creates it.
var bucketDownloads = []byte("downloads")

// download is what a command has fetched. It outlives the command's entry.
type download struct {
	Artifact string    `json:"artifact"`
	Hashes   []string  `json:"hashes"`
	Until    time.Time `json:"until"` // does not count while the command is unfinished
	needed   bool      // the command is unfinished
}

// KeepDownload records that a command needs the files with these hashes.
func (j *Journal) KeepDownload(cmd *api.Command, hashes ...string) error {
	return j.editDownloads(func(all map[string]download) {
		all[cmd.ID] = download{
			Artifact: cmd.Artifact, Until: time.Now().Add(keepForRetry), needed: true,
			Hashes: slices.Compact(slices.Sorted(slices.Values(append(all[cmd.ID].Hashes, hashes...)))),
		}
	})
}

// ReleaseDownload says that a command is about to end in a state; the empty one if it is given back. Its
// download stays for a retry, unless the command is cancelled. A success releases those of the artifact's
// earlier commands too.
func (j *Journal) ReleaseDownload(cmd *api.Command, state api.State) error {
	return j.editDownloads(func(all map[string]download) {
		for id, d := range all {
			switch own := id == cmd.ID; {
			case own && state == api.StateCancelled, state == api.StateSucceeded && d.Artifact == cmd.Artifact && (own || !d.needed):
				delete(all, id)
			case own:
				d.Until = time.Now().Add(keepForRetry)
				all[id] = d
			}
		}
	})
}

// Downloads returns the hashes that unfinished commands need, and the others that stay for a retry.
func (j *Journal) Downloads() (needed, spare []string, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		all, err := readDownloads(tx)
		for _, d := range all {
			if d.needed {
				needed = append(needed, d.Hashes...)
			} else {
				spare = append(spare, d.Hashes...)
			}
		}
		return err
	})
	return needed, slices.DeleteFunc(spare, func(hash string) bool { return slices.Contains(needed, hash) }), err
}

// readDownloads returns the downloads that have not expired.
func readDownloads(tx *bolt.Tx) (map[string]download, error) {
	all, b := map[string]download{}, tx.Bucket(bucketDownloads)
	if b == nil {
		return all, nil
	}
	return all, b.ForEach(func(id, value []byte) error {
		var d download
		if err := json.Unmarshal(value, &d); err != nil {
			return fmt.Errorf("decode download of command %q: %w", id, err)
		}
		e, err := getEntry(tx, string(id))
		if d.needed = e != nil && e.Final == nil; d.needed || time.Now().Before(d.Until) {
			all[string(id)] = d
		}
		return err
	})
}

func (j *Journal) editDownloads(edit func(map[string]download)) error {
	return j.write(func(tx *bolt.Tx) error {
		all, err := readDownloads(tx)
		if err != nil {
			return err
		}
		edit(all)
		_ = tx.DeleteBucket(bucketDownloads) // it may not exist yet; otherwise the next call fails
		b, err := tx.CreateBucket(bucketDownloads)
		if err != nil {
			return err
		}
		for id, d := range all {
			value, err := json.Marshal(d)
			if err == nil {
				err = b.Put([]byte(id), value)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
