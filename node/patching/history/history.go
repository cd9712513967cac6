// Package history tells what has changed on a machine, and which of it RedFlag has done.
//
// It joins the machine's commands with the differences between its lists of packages when an operator asks. It must
// never store anything, and never count a package as RedFlag's unless a command of that machine explains it.
package history

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/wire/ownversion"
	"redflag/node/patching/inventory"
	"redflag/node/replica"
	"redflag/node/view"
	"redflag/node/web"
)

const maxPackages = 500 // of one entry

// History answers requests for the history of a machine. Every field is required.
type History struct {
	Replica *replica.Replica
	// Changes returns the differences between the lists of a machine, as inventory.Inventory.Changes does.
	Changes func(ctx context.Context, agent string) (all []inventory.Change, reported bool, err error)
	// Commands calls f with the selected commands, including archived ones.
	Commands func(ctx context.Context, filter api.CommandList, f func(*api.Command)) error
	// PatchSet returns the set that a version of api.PatchesArtifact contains.
	PatchSet func(version string) (*api.PatchSet, error)
	// Signed returns all signed versions.
	Signed func() []api.TargetCustom
	// Current reports whether this node has caught up with the observations of the others.
	Current func() bool
}

// Routes returns the routes of this package.
func (h *History) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/agents/{id}/history", Caller: web.Operators, Sight: web.Scoped, Handler: web.With(web.PageLimit, h.Show), Doc: web.Doc{
			ID: "getAgentHistory", Summary: "What commands have changed on a machine, and what has changed otherwise, newest first",
			Out: []api.MachineChange{}, Query: []string{"limit"},
		}},
	}
}

// doubt is a warning about the history at a time.
type doubt struct {
	at   time.Time
	text string
}

// Show returns the latest entries of a machine's history, and warns about what they may lack.
func (h *History) Show(r *http.Request, limit int) (any, error) {
	ctx, agent := r.Context(), r.PathValue("id")
	v := view.Of(ctx, h.Replica)
	if _, err := v.Agent(agent); err != nil {
		return nil, err
	}
	m := &machine{history: h, sets: map[string]patchSet{}}
	changes := h.changesOf(ctx, agent)
	if err := h.Commands(ctx, api.CommandList{Agent: agent}, m.addCommand); err != nil {
		web.Warn(ctx, "the history may be missing commands, and show their packages as changed otherwise: "+err.Error())
	}
	all := m.join(changes)
	slices.SortStableFunc(all, func(a, b api.MachineChange) int { return b.At.Compare(a.At) })
	oldest := time.Now().Add(-h.Replica.Settings().Duration(api.SettingHistoryAge))
	if since := v.OwnedSince(agent); since.After(oldest) {
		oldest = since
	}
	all = slices.DeleteFunc(all, func(c api.MachineChange) bool {
		rollout, _, _ := api.SplitCommandID(c.Command)
		return c.At.Before(oldest) || v.Foreign(rollout)
	})
	if len(all) > limit {
		all, oldest = all[:limit], all[limit-1].At
	}
	for _, d := range m.doubts {
		if !d.at.Before(oldest) {
			web.Warn(ctx, d.text)
		}
	}
	return all, nil
}

// changesOf returns the differences between the lists of a machine, and warns if some may be missing.
func (h *History) changesOf(ctx context.Context, agent string) []inventory.Change {
	changes, reported, err := h.Changes(ctx, agent)
	switch {
	case err != nil:
		web.Warn(ctx, "the history is missing the changes of packages: "+err.Error())
	case !h.Current():
		web.Warn(ctx, "node "+h.Replica.ID+" has not caught up with the other nodes, so the history may be missing changes of packages")
	case !reported:
		web.Warn(ctx, agent+" has not reported its packages, so its history has only commands")
	}
	return changes
}

// withPackages returns an entry with packages, in the form that operators see.
func withPackages(entry api.MachineChange, packages []inventory.Changed) api.MachineChange {
	for _, p := range packages {
		if p.Kind == api.PackagePayload {
			p.From, p.To = ownversion.Text(p.From), ownversion.Text(p.To)
		}
		// A patch set is no package, and a payload of type deb is listed as its package already.
		if p.Kind != api.PackagePayload || p.Name != api.PatchesArtifact && !slices.ContainsFunc(packages, func(o inventory.Changed) bool {
			return o.Kind == api.PackageDeb && o.Name == p.Name
		}) {
			entry.Packages = append(entry.Packages, p.ChangedPackage)
		}
	}
	slices.SortStableFunc(entry.Packages, func(a, b api.ChangedPackage) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Arch, b.Arch))
	})
	entry.More = max(0, len(entry.Packages)-maxPackages)
	entry.Packages, entry.Version = entry.Packages[:len(entry.Packages)-entry.More], ownversion.Text(entry.Version)
	return entry
}
