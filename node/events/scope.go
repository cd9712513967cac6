package events

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/view"
)

// scopedWords replace the words that count or name what a reader with a scope does not see.
var scopedWords = map[api.EventKind]wording{
	api.EventRolloutHalted:   {"{fault}{rollout} has halted in wave {wave}", seeRollout},
	api.EventRegionSilent:    regionWords[api.EventRegionSilent], // without the names of nodes
	api.EventSecurityOverdue: {"{machines} {has} overdue security updates", regionWords[api.EventSecurityOverdue].advice},
	api.EventServicesEnded:   {"{who}a reboot has ended what was running but is not enabled", "see which services, in the output of the reboot: redflag commands --agent {first}"},
}

// sight reports whether a reader may learn of a rollout.
type sight func(rolloutID string) bool

func seesAll(string) bool { return true }

func sightOf(v *view.View) sight {
	if v.Whole() {
		return seesAll
	}
	return func(rolloutID string) bool {
		_, err := v.Rollout(rolloutID)
		return err == nil
	}
}

// incidentsFor returns the incidents as a reader sees them, so that no event hides behind one of other machines.
func (ev *Events) incidentsFor(v *view.View) *incidents {
	st := ev.cfg.Replica.State()
	unresolved := st.UnresolvedEvents()
	if !v.Whole() {
		unresolved = slices.DeleteFunc(unresolved, func(e *state.Event) bool {
			_, visible := ev.describeFor(v, e, 0)
			return !visible
		})
	}
	return newIncidents(st, unresolved, sightOf(v))
}

// describeFor is describe for a reader. ok is false if the event is not about the reader's agents. Kinds that this
// function does not know are not.
func (ev *Events) describeFor(v *view.View, e *state.Event, limit int) (_ api.FleetEvent, ok bool) {
	st := ev.cfg.Replica.State()
	if v.Whole() {
		return describe(st, e, limit), true
	}
	own, affected := *e, roaring.And(decode(e.Agents), v.Agents())
	own.Finding = about(e.Finding, affected)
	subject := headOf(e)
	switch {
	case rolloutWords[e.Kind] != wording{}:
		own.Finding = about(e.Finding, v.Among(affected, subject, e.OpenedAt))
		ok = !v.Foreign(subject) && ev.narrowToRollout(v, &own, e.Count)
	case e.Kind == api.EventUpdatesBlocked:
		own.Finding = about(e.Finding, v.Among(affected, subject, e.OpenedAt))
		return describeBlock(st, v, &own, limit)
	case regionWords[e.Kind] != wording{}:
		if inRegion := st.EnrolledByRegion()[subject]; inRegion != nil {
			own.Of = int(inRegion.AndCardinality(v.Agents()))
		}
		ok = !affected.IsEmpty()
	case e.Kind == api.EventServicesEnded, e.Kind == api.EventAgentsOutdated:
		ok = !affected.IsEmpty()
	case siteWords[e.Kind] != wording{}:
		agents := ev.cfg.AgentsOfSite(e.Subject)
		ok = len(agents) > 0 && v.Has(agents...)
	}
	if !ok {
		return api.FleetEvent{}, false
	}
	own.AcknowledgedBy = v.Author(own.AcknowledgedBy)
	own.ResolvedBy = v.Author(own.ResolvedBy)
	return describeWith(st, &own, limit, scopedWords, sightOf(v)), true
}

// narrowToRollout counts the event of a rollout again, and reports whether it concerns the reader. own has the reader's
// affected agents already, and count is that of the whole event.
func (ev *Events) narrowToRollout(v *view.View, own *state.Event, count int) bool {
	r, err := v.Rollout(headOf(own))
	namesCause := own.Kind == api.EventRolloutWaiting || own.Kind == api.EventRolloutHalted
	if _, err := v.Rollout(own.Part); err != nil && !namesCause {
		own.Part = ""
	}
	switch {
	case IsAboutMissedWindows(own):
		return own.Count > 0
	case own.Kind == api.EventRolloutFailed || own.Kind == api.EventRolloutHarmed: // these name their agents
		if own.Kind == api.EventRolloutHarmed {
			own.Count = max(own.Count, r.Lost+r.Unwell)
		}
		own.Of = max(own.Count, r.Agents)
		return own.Count > 0
	case err != nil:
		return false
	case !r.Partial:
		own.Count = count
		return true
	case own.Kind == api.EventRolloutFinished:
		own.Count, own.Of = succeeded(&r), r.Agents
		return own.Count > 0
	case own.Kind == api.EventRolloutWaiting:
		own.Count, own.Of = min(count, r.Agents), r.Agents
		return r.State != api.RolloutDone || r.GoesOn()
	}
	own.Count, own.Of = r.Failures(), Finished(&r)
	return own.Count > 0 || own.Kind == api.EventRolloutHalted
}
