package simulation

import (
	"slices"
	"time"

	"redflag/api"
	"redflag/e2e/simtest"
)

// This file has what the operator expects of a stop for the other rollouts of its version.

// twins returns the other installs of an order's version that are not aborted. Patch sets have blocks instead.
func (op *operator) twins(o *order) []*order {
	return slices.DeleteFunc(slices.Clone(op.orders), func(other *order) bool {
		installs := o.release != nil && o.undoes == nil && other.undoes == nil && o.release.Artifact != api.PatchesArtifact
		return !installs || other == o || other.release != o.release || other.abortedBy(time.Now())
	})
}

// rollout returns the rollout of an order at the last look.
func (op *operator) rollout(o *order) api.Rollout {
	if i := slices.IndexFunc(op.rollouts, func(r api.Rollout) bool { return r.ID == o.id }); i >= 0 {
		return op.rollouts[i]
	}
	return api.Rollout{State: api.RolloutDone} // the cluster has forgotten it
}

// finished reports whether an order waited for no wave and no online machine at the last look.
func (op *operator) finished(o *order) bool {
	r := op.rollout(o)
	return r.State.Ended() || (r.Wave == r.Waves && r.Working() == 0)
}

// noteHalts stops the twins of each order that has halted for failures since the last look.
func (op *operator) noteHalts() {
	for _, o := range op.orders {
		if op.rollout(o).Cause != api.RolloutByFailures || o.stoppedAt(time.Now()) != nil {
			continue
		}
		o.stopOnce(halted, op.looked)
		for _, twin := range op.twins(o) {
			if twin.stoppedAt(time.Now()) == nil && op.rollout(twin).Cause != api.RolloutByFailures {
				twin.stops = append(twin.stops, stop{simtest.Span{From: time.Now()}, "paused", op.looked, o})
			}
		}
	}
}

// abort aborts an order, and those of its twins that select only machines within a selector.
func (op *operator) abort(o *order, within api.Selector) {
	if !o.abortedBy(time.Now()) {
		s := o.stoppedAt(time.Now())
		for _, twin := range op.twins(o) {
			if !within.Contains(twin.to) {
				continue
			}
			earlier := slices.Index(op.orders, twin) < slices.Index(op.orders, o)
			if (earlier && !op.finished(twin)) || (!earlier && (s == nil || twin.at.Before(s.From))) {
				twin.stop(aborted)
			}
		}
	}
	o.stop(aborted)
}

// pause pauses an order, or those of an artifact's newest version and of its unfinished ones.
func (op *operator) pause(name string) {
	if o := op.orderOf(name); o.id != "" {
		o.stop("paused")
		return
	}
	installs := slices.DeleteFunc(slices.Clone(op.orders), func(o *order) bool {
		return o.undoes != nil || o.release.Artifact != name || o.abortedBy(time.Now())
	})
	for _, o := range installs {
		underWay := o.release == installs[len(installs)-1].release || slices.ContainsFunc(installs, func(other *order) bool {
			return other.release == o.release && !op.finished(other)
		})
		if underWay {
			o.stop("paused")
		}
	}
}

func (op *operator) resume(o *order) {
	o.resume()
	twins := op.twins(o)
	next := slices.IndexFunc(twins, func(twin *order) bool {
		return op.rollout(twin).Cause == api.RolloutByFailures && twin.stoppedAt(time.Now()) != nil
	})
	for _, twin := range twins {
		for i := range twin.stops {
			switch s := &twin.stops[i]; {
			case s.with != o || !s.To.IsZero():
			case next >= 0:
				s.with = twins[next]
			default:
				s.To = time.Now()
			}
		}
	}
}
