package metadata

import (
	"context"
	"net/http"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
	"redflag/trust"
)

// Role returns what the next publication of a delegated role builds on. A publisher with a scope reads this instead of
// the other metadata, which names the versions of all customers. It must know one of the role's keys, because a name is
// easy to guess, and withdrawn versions have no labels that would tell whose they were.
func (md *Metadata) Role(r *http.Request) (any, error) {
	ctx, role := r.Context(), r.PathValue("role")
	file, _ := md.Current(role)
	visible := md.Visible(ctx)
	hidden := func(t api.TargetCustom) bool {
		return !visible(t.Name, t.Version) && !md.SignedInside(ctx, t.Name, t.Version)
	}
	known := func(key string) bool { return web.ScopeOf(ctx) == nil || slices.Contains(r.URL.Query()["key_id"], key) }
	roles := md.Delegations()
	i := slices.IndexFunc(roles, func(d trust.Delegation) bool { return d.Role == role && slices.ContainsFunc(d.Keys, known) })
	if i < 0 || slices.ContainsFunc(state.SignedVersions(file), hidden) {
		return nil, api.Errorf(api.CodeNotFound, "there is no delegated role %.80q with your keys, or it has signed versions outside of your scope", role).
			WithHint("an admin gives each scope a role of its own with redflag keys delegate, and a new copy of targets.json")
	}
	st := md.replica.State()
	return api.RoleStatus{Targets: file, Keys: roles[i].Keys, MinVersion: st.LastRestore().MinVersion, Level: st.Level()}, nil
}

// SignedInside reports whether a version is signed only for machines that the reader of a request sees.
func (md *Metadata) SignedInside(ctx context.Context, name, version string) bool {
	signed := md.signed()[api.TargetPath(name, version)]
	return md.replica.State().IsSignedForScope(&signed, web.ScopeOf(ctx))
}
