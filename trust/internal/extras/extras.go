// Package extras reads and writes what RedFlag adds to the targets metadata of TUF. Other clients, and earlier
// versions, keep these fields and ignore them. It must never verify or sign anything.
package extras

import (
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"
)

const (
	fieldPatchSetsOnly = "x-redflag-patch-sets-only"
	fieldWithdrawn     = "x-redflag-withdrawn" // consensus/state reads it too
	fieldPolicies      = "x-redflag-policies"
)

// PatchSetsOnly reports whether a delegation is limited to patch sets. Any value of the field limits it.
func PatchSetsOnly(role *metadata.DelegatedRole) bool {
	_, limited := role.UnrecognizedFields[fieldPatchSetsOnly]
	return limited
}

// SetPatchSetsOnly limits a delegation to patch sets, or lifts that limit.
func SetPatchSetsOnly(role *metadata.DelegatedRole, limited bool) {
	if limited {
		set(&role.UnrecognizedFields, fieldPatchSetsOnly, true)
	} else {
		delete(role.UnrecognizedFields, fieldPatchSetsOnly)
	}
}

// Withdrawn returns the paths of the versions that a role has withdrawn, sorted.
func Withdrawn(t *metadata.TargetsType) (paths []string) {
	list, _ := t.UnrecognizedFields[fieldWithdrawn].([]any)
	for _, item := range list {
		if path, ok := item.(string); ok {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// Withdraw adds paths to those of Withdrawn.
func Withdraw(t *metadata.TargetsType, paths []string) {
	var list []any
	for _, path := range slices.Compact(slices.Sorted(slices.Values(append(Withdrawn(t), paths...)))) {
		list = append(list, path)
	}
	if len(list) > 0 {
		set(&t.UnrecognizedFields, fieldWithdrawn, list)
	}
}

// Policies returns the last date that each standing policy has dealt with, by the name of the policy.
func Policies(t *metadata.TargetsType) map[string]string {
	record, _ := t.UnrecognizedFields[fieldPolicies].(map[string]any)
	dates := map[string]string{}
	for name, date := range record {
		dates[name], _ = date.(string)
	}
	return dates
}

// SetPolicy changes the date of one policy.
func SetPolicy(t *metadata.TargetsType, name, date string) {
	record, _ := t.UnrecognizedFields[fieldPolicies].(map[string]any)
	set(&record, name, date)
	set(&t.UnrecognizedFields, fieldPolicies, record)
}

func set(fields *map[string]any, key string, value any) {
	if *fields == nil {
		*fields = map[string]any{}
	}
	(*fields)[key] = value
}
