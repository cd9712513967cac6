package history

import (
	"cmp"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/wire/ownversion"
	"redflag/node/patching/inventory"
)

// listDelay is how long after the end of a command its list may arrive. An agent that is online needs 30 seconds.
const listDelay = 5 * time.Minute

// machine joins the commands and the lists of one machine, for one request.
type machine struct {
	history *History
	runs    []*run              // oldest first
	sets    map[string]patchSet // by version; nil for one that cannot be read
	signed  []api.TargetCustom  // read when it is first needed
	doubts  []doubt
}

// run is a command that may have changed the machine, with the changes that it explains.
type run struct {
	api.Command
	began, ended time.Time // ended is zero while the command runs
	// payload is the change of the command's artifact, and arrived the time of the list that shows it.
	payload  api.ChangedPackage
	arrived  time.Time
	packages []inventory.Changed
	last     time.Time // of the last list with one of the packages
}

// addCommand adds a command, unless it only reads or has never begun.
func (m *machine) addCommand(c *api.Command) {
	givenBack := c.Repeated && c.Failure != nil && c.Failure.Class == api.ErrorRefused
	reported := c.Late != nil || c.State.Terminal() && c.State != api.StateCancelled && c.State != api.StateTimedOut
	if !c.Kind.ChangesMachine() || givenBack || c.StartedAt.IsZero() && !reported {
		return
	}
	r := &run{Command: *c, began: cmp.Or(c.LeasedAt, c.CreatedAt), ended: c.EndedAt}
	if start := c.StartedAt.Add(-listDelay); start.After(r.began) { // a list may overtake the report of the start
		r.began = start
	}
	if c.Late != nil {
		r.State = c.Late.State
		if c.Late.At.After(r.ended) && c.Late.At.Before(time.Now()) {
			r.ended = c.Late.At
		}
	}
	if c.Artifact == api.PatchesArtifact && c.Log == nil { // a listing of the replicated state has no logs
		whole, _ := m.history.Replica.State().Command(c.ID)
		r.Log = whole.Log
	}
	m.runs = append(m.runs, r)
}

// join returns an entry for each command, and one for each list with packages that no command explains.
func (m *machine) join(changes []inventory.Change) []api.MachineChange {
	slices.SortStableFunc(m.runs, func(a, b *run) int { return a.began.Compare(b.began) })
	// Payloads come first, because they tell which list spans a command, and what a rollback has undone.
	others := make([][]inventory.Changed, len(changes))
	for _, payloads := range []bool{true, false} {
		for i := range changes {
			for _, p := range changes[i].Packages {
				if (p.Kind == api.PackagePayload) == payloads && !m.assign(&changes[i], p) {
					others[i] = append(others[i], p)
				}
			}
		}
	}
	all := []api.MachineChange{}
	for i, c := range changes {
		if c.Incomplete {
			m.doubt(c.At, "the history may omit or repeat changes of packages up to "+c.At.Format(time.RFC3339)+": a node has not recorded them all")
		}
		if entry := withPackages(api.MachineChange{At: c.At, Since: c.Since}, others[i]); len(entry.Packages) > 0 {
			all = append(all, entry)
		}
	}
	for _, r := range slices.Backward(m.runs) {
		entry := api.MachineChange{At: cmp.Or(r.ended, r.last), Command: r.ID, Kind: r.Kind, Artifact: r.Artifact, Version: r.Version, State: r.State}
		if r.Kind == api.KindRollback {
			entry.Version = cmp.Or(r.payload.To, r.Version)
		}
		if !entry.At.IsZero() { // a command that still runs appears with its first package
			all = append(all, withPackages(entry, r.packages))
		}
	}
	return all
}

// assign gives a package of a list to the command that explains it, and reports whether there is one.
func (m *machine) assign(c *inventory.Change, p inventory.Changed) bool {
	if p.Kind == api.PackagePayload {
		return m.assignPayload(c, p)
	}
	for _, r := range slices.Backward(m.runs) {
		if r.mayShowIn(c, p.Kind) && m.explains(r, c, p) {
			r.add(c, p)
			return true
		}
	}
	return false
}

// assignPayload is assign for a payload. Installs are tried first, because a rollback need not name a version.
func (m *machine) assignPayload(c *inventory.Change, p inventory.Changed) bool {
	for _, rollbacks := range []bool{false, true} {
		for _, r := range slices.Backward(m.runs) {
			if (r.Kind == api.KindRollback) == rollbacks && r.Artifact == p.Name && r.overlaps(c) && r.moves(p) {
				if r.add(c, p); r.arrived.IsZero() {
					r.payload, r.arrived = p.ChangedPackage, c.At
				}
				return true
			}
		}
	}
	// Only commands change payloads, so the archives have lost one, or its result has not arrived yet.
	m.doubt(c.At, "no node has the command that changed "+p.Name+" before "+c.At.Format(time.RFC3339)+", so its packages show as changed otherwise")
	return false
}

func (m *machine) doubt(at time.Time, text string) { m.doubts = append(m.doubts, doubt{at, text}) }

// overlaps reports whether the command ran between the two lists of a change.
func (r *run) overlaps(c *inventory.Change) bool {
	return !c.At.Before(r.began) && (r.ended.IsZero() || c.Since.Before(r.ended.Add(listDelay)))
}

// mayShowIn reports whether a list may show what the command has done to packages of a kind. A late list, of a machine
// that was offline, counts only if it also shows the command's payload. Images appear with the next scan.
func (r *run) mayShowIn(c *inventory.Change, kind api.PackageKind) bool {
	delay := listDelay
	if kind == api.PackageImage {
		delay = api.EvidenceLife
	}
	return !c.At.Before(r.began) && (r.ended.IsZero() || c.At.Before(r.ended.Add(delay)) || c.At.Equal(r.arrived))
}

// moves reports whether the command explains a change of its own artifact.
func (r *run) moves(p inventory.Changed) bool {
	switch {
	case !r.arrived.IsZero():
		return r.takesBack(p)
	case r.Kind == api.KindRollback:
		return cmp.Or(r.Undoes, p.From) == p.From
	default: // an install that fails may leave the machine with a record of the state before it
		return p.To == r.Version || r.State.Failed() && ownversion.IsAdopted(p.To)
	}
}

// takesBack reports whether p undoes a change of a command that has not succeeded.
func (r *run) takesBack(p inventory.Changed) bool {
	return r.State != api.StateSucceeded && r.State != api.StateKeptBack && r.reversed(p)
}

// reversed reports whether p is the reverse of a change that the command has made.
func (r *run) reversed(p inventory.Changed) bool {
	p.From, p.To = p.To, p.From
	return slices.Contains(r.packages, p)
}

// add adds a package. A command may span several lists, and only its net effect is kept.
func (r *run) add(c *inventory.Change, p inventory.Changed) {
	if c.At.After(r.last) {
		r.last = c.At
	}
	i := slices.IndexFunc(r.packages, func(o inventory.Changed) bool {
		return o.Kind == p.Kind && o.Name == p.Name && o.Arch == p.Arch && o.To == p.From
	})
	switch {
	case i < 0:
		r.packages = append(r.packages, p)
	case r.packages[i].From == p.To:
		r.packages = slices.Delete(r.packages, i, i+1)
	default:
		r.packages[i].To = p.To
	}
}
