package metadata

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"redflag/consensus/state"
	"redflag/trust"
)

// outline is what periodic checks ask about the metadata, whose files grow with each published version.
type outline struct {
	delegations []trust.Delegation
	expires     map[string]time.Time // by role
}

// Delegated returns the names of the delegated roles in the current targets metadata.
func (md *Metadata) Delegated() (roles []string) {
	for _, d := range md.outline().delegations {
		roles = append(roles, d.Role)
	}
	return roles
}

// Delegations returns the delegated roles of the current targets metadata.
func (md *Metadata) Delegations() []trust.Delegation { return slices.Clone(md.outline().delegations) }

// Expiry returns when the current metadata of a role expires; ok is false if there is
// none.
func (md *Metadata) Expiry(role string) (at time.Time, ok bool) {
	at, ok = md.outline().expires[role]
	return at, ok
}

func (md *Metadata) outline() outline {
	versions := md.replica.State().TrustVersions()
	anyTime := time.Unix(0, 0) // the result does not age
	found, _ := md.outlined.Get(fmt.Sprint(versions), anyTime, func() (outline, error) {
		o := outline{expires: map[string]time.Time{}}
		for role := range versions {
			file, _ := md.Current(role)
			var m struct{ Signed struct{ Expires time.Time } }
			if json.Unmarshal(file, &m) == nil {
				o.expires[role] = m.Signed.Expires
			}
		}
		targets, _ := md.Current(state.RoleTargets)
		o.delegations, _ = trust.Delegations(targets) // there are none before the first keys
		return o, nil
	})
	return found
}
