package events

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
	"redflag/consensus/state"
)

// unjudgedGrace lets a daily policy install an update that nobody can judge before it becomes an event.
const unjudgedGrace = 24 * time.Hour

// blindCause returns why a machine may lack security updates without anybody knowing, or "".
func blindCause(st *state.Machine, agent string, inv *api.Inventory, patches []*state.Patch, now time.Time) api.CaveatCause {
	cause := inv.BlindAt(now).Cause
	if cause != "" || !slices.ContainsFunc(patches, func(p *state.Patch) bool { return p.Vendor != "" }) {
		return cause
	}
	isUnjudged := unjudgedOn(st, agent)
	if !slices.ContainsFunc(patches, func(p *state.Patch) bool { return isUnjudged(p.PackageUpdate) }) {
		return ""
	}
	a, _, _ := st.Member(agent)
	old := slices.ContainsFunc(patches, func(p *state.Patch) bool { return isUnjudged(p.PackageUpdate) && now.Sub(p.Since) > unjudgedGrace })
	if old || IsUnresolved(st, api.EventSecurityUnknown, a.Region+"/"+string(api.CaveatUnjudged)) { // a newer version resolves nothing
		return api.CaveatUnjudged
	}
	return ""
}

// unjudgedOn returns a test for the updates of an agent that their source does not judge. An excluded update needs no
// alert, because an operator has decided about it.
func unjudgedOn(st *state.Machine, agent string) func(api.PackageUpdate) bool {
	unwanted := st.ExcludedPackages(agent)
	return func(u api.PackageUpdate) bool { return u.Vendor != "" && !unwanted.KeepsBack(&u) }
}

// withUnjudged returns those of some agents that lack an update which its source does not judge.
func withUnjudged(st *state.Machine, agents *roaring.Bitmap) *roaring.Bitmap {
	out := roaring.New()
	for ordinal, a := range st.AgentsOf(agents) {
		if inv, _ := st.Inventory(a.ID); slices.ContainsFunc(inv.Updates, unjudgedOn(st, a.ID)) {
			out.Add(ordinal)
		}
	}
	return out
}

// withSource adds to the words of an api.EventSecurityUnknown the source that is at fault on one of its machines, and
// the remedy. The advice quotes nothing from the scan, because people paste it into a shell.
func withSource(st *state.Machine, e *api.FleetEvent, words wording) wording {
	if e.State == api.EventResolved || len(e.Agents) == 0 {
		return words
	}
	inv, _ := st.Inventory(e.Agents[0])
	_, cause, _ := strings.Cut(e.Subject, "/")
	failed := slices.IndexFunc(inv.SourceStatus, func(s api.SourceStatus) bool { return s.Error != "" })
	unjudged := slices.IndexFunc(inv.Updates, unjudgedOn(st, e.Agents[0]))
	switch {
	case cause == string(api.CaveatOldLists) && failed >= 0:
		s := inv.SourceStatus[failed]
		words.summary += "; on " + e.Agents[0] + ", the source " + s.Name + ": " + s.Error
		words.advice = "repair or remove that source on the machines: install its new key, or accept its new name with " +
			"apt-get update --allow-releaseinfo-change"
	case cause == string(api.CaveatUnjudged) && unjudged >= 0:
		u := inv.Updates[unjudged]
		words.summary += "; " + u.Vendor + " does not say whether its update of " + strconv.Quote(u.Name) + " is one"
		words.advice = "install the update; if all updates of that source matter, add it to the setting " + string(api.SettingSecuritySources)
	}
	return words
}

// namesSource reports whether an api.EventSecurityUnknown has a cause for which withSource knows the remedy.
func namesSource(e *api.FleetEvent) bool {
	_, cause, _ := strings.Cut(e.Subject, "/")
	return cause == string(api.CaveatOldLists) || cause == string(api.CaveatUnjudged)
}
