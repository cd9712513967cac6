// Package excluded says which versions the packages of an exclusion mean, in the same way for agents, nodes and the
// operator's programs.
//
// It must never decide which exclusions apply to a machine: the replicated state does.
package excluded

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Packages are the entries of exclusions. Each is a name or a pattern with *, and may end with =VERSION.
type Packages []string

// Has reports whether a version of a package is excluded.
func (p Packages) Has(name, version string) bool { return p.Entry(name, version) != "" }

// KeepsBack reports whether an update of a scan is excluded, or needs a package that is.
func (p Packages) KeepsBack(u *api.PackageUpdate) bool {
	return p.Has(u.Name, u.Candidate) || slices.Contains(p, u.NeedsExcluded)
}

// Entry returns the first entry that excludes a version of a package, or "".
func (p Packages) Entry(name, version string) string {
	for _, entry := range p {
		pattern, only, _ := strings.Cut(entry, "=")
		matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
		if matches && (only == "" || only == version) {
			return entry
		}
	}
	return ""
}

// Versions returns the entries that name one version.
func (p Packages) Versions() Packages {
	return slices.DeleteFunc(slices.Clone(p), func(entry string) bool { return !strings.Contains(entry, "=") })
}

// Blames reports whether an exclusion names a version as the culprit of a block. An exclusion that is older than the
// block has other reasons, unless it names one version, and was made after the block's set was first installed: then
// the operator has excluded the version before stopping the rollout. firstInstall is zero if it is not known.
func Blames(e *api.Acceptance, blockedSince, firstInstall time.Time, v api.PackageVersion) bool {
	madeSince := func(at time.Time) bool { return !e.From.Before(at.Truncate(time.Second)) }
	if madeSince(blockedSince) {
		return Packages(e.Packages).Has(v.Name, v.Version)
	}
	if firstInstall.IsZero() || !madeSince(firstInstall) {
		return false
	}
	return Packages(e.Packages).Versions().Has(v.Name, v.Version)
}

// setting is the key under which an agent gets its exclusions with its settings. No layer can have it. An agent that
// awaits its update stores it too, and so knows its exclusions as soon as it is updated.
const setting api.SettingKey = "patches.excluded"

// AddTo adds the packages to the settings of an agent.
func (p Packages) AddTo(s *api.AgentSettings) {
	if len(p) > 0 {
		s.Values[setting] = strings.Join(p, " ")
	}
}

// In returns the packages that AddTo has added.
func In(s api.Settings) Packages { return strings.Fields(s.Values[setting]) }

// List returns the exclusions in force for any machine of a selector.
func List(ctx context.Context, client *api.Client, machines api.Selector) ([]api.Exclusion, error) {
	var all []api.Exclusion
	query := url.Values{"select": strings.Fields(machines.String())}
	err := client.Do(ctx, http.MethodGet, "/v1/exclusions?"+query.Encode(), nil, &all)
	return all, err
}
