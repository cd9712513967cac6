package sites

import (
	"slices"
	"time"

	"redflag/api"
)

const (
	// maxSamples is the number of files that are remembered of one machine.
	maxSamples = 4
	// maxCompared is the number of machines of its site with which a poll compares a sample.
	maxCompared = 64
)

// sample is a file that a machine has got. Reports share their slices of samples, so a change needs a copy.
type sample struct {
	Key string `json:"key" cbor:"1,keyasint"`
	// At is when the machine reported it, in Unix seconds.
	At int64 `json:"at" cbor:"2,keyasint"`
	// Percent is the part that this machine has fetched over the link.
	Percent uint8 `json:"percent,omitempty" cbor:"3,keyasint,omitempty"`
	// Together says that the machine was on when another one fetched the file over the link too.
	Together bool `json:"together,omitempty" cbor:"4,keyasint,omitempty"`
	// Blocked says that the machine could not reach a neighbour afterwards.
	Blocked bool  `json:"blocked,omitempty" cbor:"5,keyasint,omitempty"`
	Size    int64 `json:"size" cbor:"6,keyasint"`
}

// uptime is the time in which a machine has polled this node without a gap, in Unix seconds.
type uptime struct{ from, to int64 }

// gap returns the seconds without a poll after which a machine of the site counts as off.
func (t *terms) gap() int64 { return int64((2*t.pollIdle + time.Minute) / time.Second) }

// sharesLike reports whether two reports say the same about the sharing of files.
func (r *report) sharesLike(o *report) bool {
	return slices.Equal(r.Samples, o.Samples) && slices.Equal(r.Unreachable, o.Unreachable)
}

// takeSharing takes what a poll says about the sharing of files in its site.
func (s *Sites) takeSharing(st *site, agent *api.Agent, link *api.Link) {
	if link == nil || !st.sharesFiles() {
		return
	}
	s.update(agent.ID, agent.EnrolledAt, func(r *report) {
		now, gap := s.cfg.Clock().Unix(), s.termsOf(st).gap()
		on := &s.accounts[agent.ID].on
		if now-on.to > gap {
			on.from = now
		}
		on.to = now

		r.Unreachable = slices.Clone(link.Unreachable)
		r.Samples = withSample(r.Samples, link.File, now)
		for i := range r.Samples {
			own := &r.Samples[i]
			if own.Percent > 0 {
				own.Blocked = own.Blocked || len(r.Unreachable) > 0
				own.Together = own.Together || s.fetchedByOther(st, agent.ID, own.Key, max(on.from, own.At-gap))
			}
		}
	})
}

// sharesFiles reports whether the bill of a site depends on its machines passing files on.
func (st *site) sharesFiles() bool { return len(st.machines) > 1 && len(st.nodes) == 0 }

// withSample returns a copy of samples with a file, unless that is none or a poll has repeated it.
func withSample(samples []sample, file api.LinkFile, now int64) []sample {
	if file.Size == 0 || slices.ContainsFunc(samples, func(s sample) bool { return s.Key == file.Key }) {
		return slices.Clone(samples)
	}
	kept := samples[max(0, len(samples)-maxSamples+1):]
	return slices.Concat(kept, []sample{{Key: file.Key, At: now, Size: file.Size, Percent: uint8(100 * file.Crossed / file.Size)}})
}

// fetchedByOther reports whether another machine has fetched a file over the link since a time. The caller holds mu.
func (s *Sites) fetchedByOther(st *site, agent, key string, since int64) bool {
	fetched := func(o sample) bool { return o.Key == key && o.Percent > 0 && o.At >= since }
	return slices.ContainsFunc(st.agents[:min(len(st.agents), maxCompared)], func(id string) bool {
		other := s.accounts[id]
		return id != agent && other != nil && slices.ContainsFunc(other.Samples, fetched)
	})
}
