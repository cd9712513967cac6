package deltas

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"redflag/internal/base/durable"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/rebuild"
)

const (
	// recordLife is how long the outcome for a pair is kept.
	recordLife = 180 * 24 * time.Hour
	maxRecord  = 512 << 10 // bytes, most of which are the samples of probes
	// suffixOpened ends the key of a delta that opens the image of a kernel.
	suffixOpened = "-opened"
)

// record is the outcome for a pair of versions.
type record struct {
	deltaproto.Answer
	// Restricted and RestrictedBase say that a registry decides who may have the result, and the base.
	Restricted     bool `json:"restricted,omitempty"`
	RestrictedBase bool `json:"restricted_base,omitempty"`
	// FailedOn has the agents that could not rebuild the result.
	FailedOn []string `json:"failed_on,omitempty"`
	// ClosedUpTo is set if the result has the image of a kernel, which a form with more memory than this one may open.
	ClosedUpTo deltaproto.Form `json:"closed_up_to,omitempty"`
}

// keyOf returns the name of the record for a request. Agents that can do more have records of their own, so no node, not
// even an earlier one with this data directory, offers their deltas to the others.
func keyOf(req *deltaproto.Request) string {
	version := optionsOf(req).Version
	if version < rebuild.VersionProbes {
		return req.Key()
	}
	return req.Key() + "-" + strconv.Itoa(version)
}

// key returns the name under which r is stored as the outcome of a request.
func (r *record) key(req *deltaproto.Request) string {
	if r.Form.Memory() > 0 {
		return keyOf(req) + suffixOpened
	}
	return keyOf(req)
}

// setForm notes what has become of the form that was requested.
func (r *record) setForm(requested deltaproto.Form, made *rebuild.Made) {
	if !requested.IsCompact() {
		return
	}
	r.Form = deltaproto.CompactWithin(made.Class)
	if made.HasKernel && made.Class == 0 {
		r.ClosedUpTo = requested
	}
}

// records keeps each record in a file that is named by the key of its pair.
type records struct{ dir string }

func (rs records) path(key string) string { return filepath.Join(rs.dir, key+".json") }

// get returns a record. An unreadable one counts as missing, so its delta is made again.
func (rs records) get(key string) (r record, ok bool) {
	err := durable.ReadJSON(rs.path(key), maxRecord, &r)
	return r, err == nil
}

// find returns the record that answers a request. A kernel has up to two compact deltas, and any other package one.
func (rs records) find(req *deltaproto.Request) (record, bool) {
	memory := formOf(req).Memory()
	opened, opens := rs.get(keyOf(req) + suffixOpened)
	if opens && opened.Form.Memory() <= memory {
		return opened, true
	}
	r, ok := rs.get(keyOf(req))
	mayOpen := !opens && r.ClosedUpTo != "" && r.ClosedUpTo.Memory() < memory
	if mayOpen {
		return record{}, false
	}
	return r, ok
}

func (rs records) put(key string, r record) error { return durable.WriteJSON(rs.path(key), r) }

// add stores the outcome of a request.
func (rs records) add(req *deltaproto.Request, r record) error { return rs.put(r.key(req), r) }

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
