// Package grants is the record, in signed root and targets metadata, of the version that has given each key its
// role. With it a verifier can tell a revoked key that was granted again from one that an old copy of the metadata
// still lists. Only restored clusters keep the record. It must never decide what is trusted.
package grants

import (
	"strconv"
)

const field = "x-redflag-granted"

// Name names the grant of a role to a key.
func Name(role, keyID string) string { return role + " " + keyID }

// Of returns the version of each grant in the unrecognized fields of metadata, or nil if it keeps no record.
func Of(fields map[string]any) map[string]int64 {
	record, ok := fields[field].(map[string]any)
	if !ok {
		return nil
	}
	versions := map[string]int64{}
	for grant, value := range record {
		text, _ := value.(string)
		versions[grant], _ = strconv.ParseInt(text, 10, 64) // 0 is before every revocation
	}
	return versions
}

// Record returns fields with the record of the grants of a new version. before and after list the grants of the
// previous version and of this one.
func Record(fields map[string]any, version int64, before, after map[string]bool) map[string]any {
	earlier, record := Of(fields), map[string]any{}
	for grant := range after {
		if !before[grant] {
			record[grant] = strconv.FormatInt(version, 10) // a number would return from JSON as a float
		} else if v := earlier[grant]; v != 0 {
			record[grant] = strconv.FormatInt(v, 10)
		}
	}
	if fields == nil {
		fields = map[string]any{}
	}
	fields[field] = record
	return fields
}
