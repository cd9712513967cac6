package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// changing lists the fields whose values change by themselves.
var changing = strings.Fields(`last_poll next_poll last_seen seen_at rtt load version uptime since checked_at process
	free readiness disk now disk_free disk_total leader measured_at at_index status detail applied term epoch_time rtt_ms node rate
	activity observed_at started_at commit_index applied_index seeding wan_bytes raft_state from to until description
	last_contact bytes unit protocol go conditions`)

// changes reports whether a field of the object at a path changes by itself. An agent catches up with the
// newest settings and signed metadata once it runs, and the advice of a health check is worded by the running version.
func changes(path, field string) bool {
	catchesUp := strings.HasSuffix(path, ".presence") && (field == "signed" || field == "settings_version")
	advises := strings.Contains(path, ".checks[") && field == "advice"
	return catchesUp || advises || slices.Contains(changing, field)
}

// Values lists the fields in JSON text with their contents, one per line. The text may hold several JSON
// values. Elements of a list are labelled with the name that identifies them.
func Values(text []byte) ([]string, error) {
	var docs []any
	for dec := json.NewDecoder(strings.NewReader(string(text))); ; {
		var v any
		err := dec.Decode(&v)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		docs = append(docs, v)
	}
	if len(docs) == 1 {
		return lines(docs[0], "", true), nil
	}
	return lines(docs, "", true), nil
}

// OtherTypes returns the lines of an old Shape whose field has another type now.
func OtherTypes(old, now []string) (out []string) {
	types := map[string]string{}
	for _, line := range now {
		field, typ, _ := strings.Cut(line, " ")
		types[field] = typ
	}
	for _, line := range old {
		field, typ, _ := strings.Cut(line, " ")
		if today, ok := types[field]; ok && today != typ {
			out = append(out, line)
		}
	}
	return out
}

// Shape is like Values, but lists types instead of values, and includes all fields.
func Shape(text []byte) []string {
	var v any
	if json.Unmarshal(text, &v) != nil {
		return nil
	}
	out := lines(v, "", false)
	slices.Sort(out)
	return slices.Compact(out)
}

func lines(v any, at string, values bool) (out []string) {
	switch v := v.(type) {
	case map[string]any:
		out = append(out, at+" object")
		for name, field := range v {
			if !values || !changes(at, name) {
				out = append(out, lines(field, at+"."+name, values)...)
			}
		}
	case []any:
		out = append(out, at+" array")
		for i, e := range v {
			name := ""
			if values {
				name = nameOf(v, at, i)
			}
			out = append(out, lines(e, at+"["+name+"]", values)...)
		}
	case nil:
	default:
		if values {
			return []string{fmt.Sprintf("%s = %v", at, v)}
		}
		return []string{fmt.Sprintf("%s %T", at, v)}
	}
	return out
}

// nameOf returns the field that identifies an element of the list at a path, or its position.
func nameOf(list []any, path string, i int) string {
	keys := []string{"id", "agent_id", "key", "name", "change", "version", "seq", "check", "what"}
	if path == "" { // not every release has this field in the lists within an object
		keys = append(keys, "rollout")
	}
	for _, key := range keys {
		seen := map[string]bool{}
		for _, e := range list {
			if m, ok := e.(map[string]any); ok && m[key] != nil {
				seen[fmt.Sprint(m[key])] = true
			}
		}
		if len(seen) == len(list) {
			return fmt.Sprint(list[i].(map[string]any)[key])
		}
	}
	return fmt.Sprint(i)
}
