package compat_test

import (
	"regexp"
	"slices"
	"strings"
)

// The rows were frozen by replaying each log with the rules of its release, and by converting the rows afterwards. The
// migration converts first, and applies the tail with today's rules. This file lists all that may differ for that reason.

// convertedAt matches the log index at which a stop, its block, or a new version of the settings was recorded. The frozen
// rows have that of the conversion. The migration has the index at which it has converted the row, or that of the stop.
var convertedAt = map[string]*regexp.Regexp{
	"assignment ":   regexp.MustCompile(`(19: \{1: "\w+"(?:, 2: "[^"]*")?(?:, 3: \{[^}]*\})?, 4: )\w+`),
	"block ":        regexp.MustCompile(`(@|, 3: |\}, 4: |", 4: )(?:\d+|OPENED)`),
	"meta settings": regexp.MustCompile(`( = \{1: )\w+`),
}

// ofTodaysRules lists what today's rules write differently for the entries of a tail. Each item has the start of a row's key,
// and the CBOR keys of the fields, or none for the whole row.
var ofTodaysRules = []struct {
	row    string
	fields []string
}{
	// The agent fetches its settings again after its labels have changed.
	{"agent ", []string{"42"}},
	// Failures of late machines are counted (20), a rollback leaves its plan only with the version that it undoes (21), a
	// success counts for every assignment of its version (22), and a rollback is remembered (35).
	{"assignment ", []string{"20", "21", "22", "35"}},
	// The assignment of a version that is rolled back stays, as aborted. The second release deleted it.
	{"assignment till<0000000000000001>>", nil},
	// A block knows since when its set was installed.
	{"block ", []string{"18"}},
	// The size of the audit log is stored, and not computed when it is next needed.
	{"meta audit_span", nil},
	// The publication of each patch set is noted, and not only that of sets which are assigned.
	{"patch-set 2025.", nil},
	// A policy lists its timers.
	{"policy ", []string{"32"}},
	// A rollout notes when it has last moved (11), and since which entry it counts failures (16).
	{"progress ", []string{"11", "16"}},
	// A follow-up has the whole plan of its rollout (12) with its expiry (15), and renews itself (23). A rollback names its
	// version (20, 21). Finished rollouts have the flag of the stops too (22), and say if they expired under one (25).
	{"rollout ", []string{"12", "15", "20", "21", "22", "23", "25"}},
	// The members of the open wave are recorded.
	{"wave ", nil},
}

// savedBytes matches the bytes that deltas have saved, which today's rules also add to the totals of finished rollouts.
var savedBytes = regexp.MustCompile(`(6: 0), 8: \d+\}`)

// withoutIntended returns the rows of a form without the parts that may differ.
func withoutIntended(f form, rows map[string]string) map[string]string {
	out := map[string]string{}
	hasTail := f == killed || f == young
rows:
	for key, value := range rows {
		for _, intended := range ofTodaysRules {
			switch {
			case !hasTail || !strings.HasPrefix(key, intended.row):
			case intended.fields == nil:
				continue rows
			default:
				value = withoutFields(value, intended.fields)
			}
		}
		if hasTail && strings.HasPrefix(key, "progress ") {
			value = savedBytes.ReplaceAllString(value, "$1}")
		}
		for row, index := range convertedAt {
			if strings.HasPrefix(key, row) {
				key, value, _ = strings.Cut(index.ReplaceAllString(key+" = "+value, "${1}INDEX"), " = ")
			}
		}
		out[key] = value
	}
	return out
}

// token matches a string, a bracket or a comma in diagnostic notation.
var token = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[][{},]`)

// withoutFields removes fields from a map in diagnostic notation.
func withoutFields(value string, keys []string) string {
	var kept []string
	depth, from := 0, 1
	for _, at := range token.FindAllStringIndex(value, -1) {
		switch value[at[0]] {
		case '{', '[':
			depth++
		case '}', ']':
			depth--
		}
		if depth == 0 || depth == 1 && value[at[0]] == ',' {
			field := strings.TrimSpace(value[from:at[0]])
			if key, _, _ := strings.Cut(field, ":"); !slices.Contains(keys, key) {
				kept = append(kept, field)
			}
			from = at[1]
		}
	}
	return "{" + strings.Join(kept, ", ") + "}"
}
