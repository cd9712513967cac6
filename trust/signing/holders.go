package signing

import (
	"fmt"
	"maps"
	"slices"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust"
)

// holdersField is the field of root metadata that says who holds each key. It is for people, and decides no trust.
const holdersField = "x-redflag-holders"

// Holders returns who holds the keys of the root, by key id. Keys without a recorded holder are absent.
func (r *Repository) Holders() map[string]string {
	m, err := trust.Parse[metadata.RootType](r.root)
	if err != nil { // Open has verified it
		return map[string]string{}
	}
	return holdersOf(&m.Signed)
}

// holdersOf leaves out revoked keys, which a stored record may still have.
func holdersOf(root *metadata.RootType) map[string]string {
	record, _ := root.UnrecognizedFields[holdersField].(map[string]any)
	holders := map[string]string{}
	for id, value := range record {
		name, _ := value.(string)
		if name != "" && root.Keys[id] != nil {
			holders[id] = name
		}
	}
	return holders
}

// recordHolders adds to the record of a root that is not signed yet.
func recordHolders(root *metadata.RootType, added map[string]string) {
	holders := holdersOf(root)
	maps.Copy(holders, added)
	if len(holders) == 0 {
		delete(root.UnrecognizedFields, holdersField)
		return
	}
	record := map[string]any{}
	for id, name := range holders {
		record[id] = name
	}
	if root.UnrecognizedFields == nil {
		root.UnrecognizedFields = map[string]any{}
	}
	root.UnrecognizedFields[holdersField] = record
}

// reviewHolders matters because the record decides which keys are revoked with a name.
func reviewHolders(was, next *metadata.RootType) (lines []string) {
	before := holdersOf(was)
	after := holdersOf(next)
	for _, id := range slices.Sorted(maps.Keys(next.Keys)) {
		switch {
		case before[id] == after[id]:
		case after[id] == "":
			lines = append(lines, fmt.Sprintf("  key %s is no longer listed as held by %s", id, before[id]))
		default:
			lines = append(lines, fmt.Sprintf("  key %s is held by %s", id, after[id]))
		}
	}
	return lines
}
