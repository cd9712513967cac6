package deltas

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
	"redflag/internal/durable"
)

const (
	// recordLife is how long the outcome for a pair is kept.
	recordLife = 180 * 24 * time.Hour
	maxRecord  = 512 << 10 // bytes, most of which are the samples of probes
)

// record is the outcome for a pair of versions.
type record struct {
	deltaproto.Answer
	// Restricted and RestrictedBase say that a registry decides who may have the result, and the base.
	Restricted     bool `json:"restricted,omitempty"`
	RestrictedBase bool `json:"restricted_base,omitempty"`
	// FailedOn has the agents that could not rebuild the result.
	FailedOn []string `json:"failed_on,omitempty"`
	// forAll says that agents of every version can apply the delta.
	forAll bool
}

// keyOf returns the name of the record for a request. Agents that can do more have records of their own, so no node, not
// even an earlier one with this data directory, offers their deltas to the others.
func keyOf(req *deltaproto.Request) string {
	if req.Version < rebuild.Version {
		return req.Key()
	}
	return req.Key() + "-" + strconv.Itoa(rebuild.Version)
}

// records keeps each record in a file that is named by the key of its pair.
type records struct{ dir string }

func (rs records) path(key string) string { return filepath.Join(rs.dir, key+".json") }

// get returns a record. An unreadable one counts as missing, so its delta is made again.
func (rs records) get(key string) (r record, ok bool) {
	err := durable.ReadJSON(rs.path(key), maxRecord, &r)
	return r, err == nil
}

func (rs records) put(key string, r record) error { return durable.WriteJSON(rs.path(key), r) }

// add stores the outcome of a request. If the delta suits earlier agents too, it is not made again for them.
func (rs records) add(req *deltaproto.Request, r record) error {
	if err := rs.put(keyOf(req), r); err != nil || !r.forAll {
		return err
	}
	if _, ok := rs.get(req.Key()); ok { // it may have failures
		return nil
	}
	r.Probes = nil
	return rs.put(req.Key(), r)
}

// expire removes old records.
func (rs records) expire() {
	files, _ := os.ReadDir(rs.dir) // the next call tries again
	for _, f := range files {
		if info, err := f.Info(); err == nil && time.Since(info.ModTime()) > recordLife {
			_ = os.Remove(filepath.Join(rs.dir, f.Name()))
		}
	}
}

// Expire removes the outcomes for pairs that are long past.
func (d *Deltas) Expire() { d.records.expire() }
