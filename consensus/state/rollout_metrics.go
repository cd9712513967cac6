package state

import (
	"encoding/binary"
	"time"

	"redflag/api"
)

// updateSteps are the resolutions of the update metrics. Keys contain the position
// in this list.
var updateSteps = []time.Duration{api.UpdatesShortStep, api.UpdatesLongStep}

// maxUpdateSums limits the number of sums per step. Further commands are counted
// together as MetricOther, by state and class.
const maxUpdateSums = 64

// updatesRow holds the commands that finished within one step.
type updatesRow struct {
	Sums []UpdateSum `cbor:"1,keyasint"`
}

// UpdateSum counts the commands of one time interval that have the same kind, artifact, region and result.
type UpdateSum struct {
	Kind             api.Kind       `cbor:"1,keyasint"`
	Artifact         string         `cbor:"2,keyasint"`
	Version          string         `cbor:"3,keyasint"`
	Region           string         `cbor:"4,keyasint"`
	State            api.State      `cbor:"5,keyasint"`
	Class            api.ErrorClass `cbor:"6,keyasint"`
	Commands         int64          `cbor:"7,keyasint"`
	Timed            int64          `cbor:"8,keyasint"` // commands that were leased
	Millis           int64          `cbor:"9,keyasint"` // total time that these took
	FromPeers        int64          `cbor:"10,keyasint"`
	FromNodes        int64          `cbor:"11,keyasint"`
	FromOtherRegions int64          `cbor:"12,keyasint"`
}

// UpdatesAt is one step of the update metrics.
type UpdatesAt struct {
	At   time.Time // start of the step
	Sums []UpdateSum
}

// countOutcomes adds the commands that the current log entry has finished to the update metrics. Each command is
// counted in the current time interval of every resolution in updateSteps.
func (t *tx) countOutcomes() {
	if len(t.outcomes) == 0 {
		return
	}
	for number, step := range updateSteps {
		key := updatesKey(number, t.now.Truncate(step))
		var row updatesRow
		if !t.get(key, &row) {
			t.deleteOldUpdates(number)
		}
		for _, o := range t.outcomes {
			row.add(o)
		}
		t.put(key, row)
	}
}

// deleteOldUpdates deletes the update metrics that are too old. number selects the resolution in updateSteps. The
// function is called once at the start of each time interval.
func (t *tx) deleteOldUpdates(number int) {
	if t.err == nil {
		t.err = t.batch.DeleteRange(updatesKey(number, time.Unix(0, 0)), updatesKey(number, t.now.Add(-api.UpdatesKept)), nil)
	}
}

func (r *updatesRow) add(o Outcome) {
	sum := r.findOrAddSum(UpdateSum{Kind: o.Kind, Artifact: o.Artifact, Version: o.Version, Region: o.Region, State: o.State, Class: o.Class})
	sum.Commands++
	if o.Took > 0 {
		sum.Timed++
		sum.Millis += o.Took.Milliseconds()
	}
	sum.FromPeers += o.Transfer.FromPeers
	sum.FromNodes += o.Transfer.FromNodes + o.Transfer.FromFallback
	sum.FromOtherRegions += o.Transfer.FromOtherRegions
}

// findOrAddSum returns the sum with the same kind, artifact, region and result as want, and creates it if needed.
func (r *updatesRow) findOrAddSum(want UpdateSum) *UpdateSum {
	for i := range r.Sums {
		if r.Sums[i].withoutCounts() == want {
			return &r.Sums[i]
		}
	}
	if len(r.Sums) >= maxUpdateSums && want.Artifact != api.MetricOther {
		return r.findOrAddSum(UpdateSum{Kind: api.MetricOther, Artifact: api.MetricOther, Region: api.MetricOther, State: want.State, Class: want.Class})
	}
	r.Sums = append(r.Sums, want)
	return &r.Sums[len(r.Sums)-1]
}

// withoutCounts returns s without its counts.
func (s UpdateSum) withoutCounts() UpdateSum {
	return UpdateSum{Kind: s.Kind, Artifact: s.Artifact, Version: s.Version, Region: s.Region, State: s.State, Class: s.Class}
}

func updatesKey(number int, at time.Time) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyUpdates, byte(number)}, uint64(max(0, at.Unix())))
}

// UpdateMetrics returns the counts of finished commands between from and to, for each time interval of length step.
// step must be one of updateSteps; otherwise the result is empty.
func (m *Machine) UpdateMetrics(step time.Duration, from, to time.Time) []UpdatesAt {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil
	}
	var out []UpdatesAt
	for number, kept := range updateSteps {
		if kept != step {
			continue
		}
		m.fail(scanRows(m.db, updatesKey(number, from.Truncate(step)), updatesKey(number, to), func(key, value []byte) (bool, error) {
			var row updatesRow
			err := unmarshal(value, &row)
			at := time.Unix(int64(binary.BigEndian.Uint64(key[2:])), 0).UTC()
			out = append(out, UpdatesAt{At: at, Sums: row.Sums})
			return true, err
		}))
	}
	return out
}
