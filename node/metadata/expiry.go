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
	delegated []string
	expires   map[string]time.Time // by role
}

// Delegated returns the names of the delegated roles in the current targets metadata.
func (md *Metadata) Delegated() []string { return slices.Clone(md.outline().delegated) }

// Expiry returns when the current metadata of a role expires; ok is false if there is
// none.
func (md *Metadata) Expiry(role string) (at time.Time, ok bool) {
	at, ok = md.outline().expires[role]
	return at, ok
}

func (md *Metadata) outline() outline {
	versions := md.replica.State().TrustVersions()
	found, _ := md.outlined.Get(fmt.Sprint(versions), time.Now(), func() (outline, error) {
		o := outline{expires: map[string]time.Time{}}
		for role := range versions {
			file, _ := md.Current(role)
			var m struct{ Signed struct{ Expires time.Time } }
			if json.Unmarshal(file, &m) == nil {
				o.expires[role] = m.Signed.Expires
			}
		}
		targets, _ := md.Current(state.RoleTargets)
		delegations, _ := trust.Delegations(targets) // there are none before the first keys
		for _, d := range delegations {
			o.delegated = append(o.delegated, d.Role)
		}
		return o, nil
	})
	return found
}
