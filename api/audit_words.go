package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// Words says what the caller did, such as "rolled out app 1.4.0 to all". Actions that it does
// not know keep their name.
func (r AuditRecord) Words() string {
	action, denied := strings.CutPrefix(r.Action, "denied: ")
	reason, refused := strings.CutPrefix(r.Detail, "refused: ")
	if code, entry, ok := strings.Cut(r.Detail, entryRefused); denied && ok {
		return fmt.Sprintf("was refused %s: %s (entry type %s)", action, cmp.Or(refusals[Code(code)], code), entry)
	}
	words, ok := auditWords[action]
	if method, _, _ := strings.Cut(action, " "); !ok && denied && strings.HasPrefix(r.Target, "/") {
		return fmt.Sprintf("was refused %s %s: %s", method, r.Target, r.Detail)
	}
	if !ok {
		return strings.Join(strings.Fields(r.Action+" "+r.Target+" "+r.Detail), " ")
	}
	said := auditedRequest{id: objectOf(action, r.Target)}
	if !refused && !denied {
		said.detail, said.body = r.Detail, fieldsOf(r.Detail)
	}
	text := strings.Join(strings.Fields(words(said)), " ")
	if refused || denied {
		text += ", which was refused: " + reason
	}
	return text
}

const entryRefused = " for entry type "

// RefusedEntry returns the Detail of the record about a change that the nodes have refused. It is
// part of the replicated state, so it must never change.
func RefusedEntry(code Code, entryType int) string {
	return string(code) + entryRefused + strconv.Itoa(entryType)
}

// refusals explains the codes with which nodes refuse a change.
var refusals = map[Code]string{
	CodeDenied:          "no operator who may do so has requested it",
	CodeUnauthenticated: "the signature is not valid, or the key or the request is too old",
}

// auditedRequest is what the audit log knows of a request.
type auditedRequest struct {
	id     string // the object in its path
	detail string
	body   map[string]any // detail, if it is a JSON object
}

// text returns a field of the body, or other if the log does not have it.
func (r auditedRequest) text(field, other string) string {
	v, ok := r.body[field]
	if !ok || v == "" {
		return other
	}
	return fmt.Sprint(v)
}

// phrase returns a field of the body after the words that introduce it, or "" if the log does not have it.
func (r auditedRequest) phrase(words, field string) string {
	if value := r.text(field, ""); value != "" {
		return words + value
	}
	return ""
}

// agents says which agents the request selects.
func (r auditedRequest) agents(field, preposition string) string {
	b, err := json.Marshal(r.body[field])
	var s Selector
	if err != nil || json.Unmarshal(b, &s) != nil || s.String() == "" {
		return ""
	}
	return preposition + " " + s.String()
}

func exceptionWords(r auditedRequest) string {
	if r.text("exclude", "") != "true" {
		return "accepted updates that are kept back: " + r.text("reason", "")
	}
	return "excluded " + strings.Trim(r.text("packages", "packages"), "[]") + r.agents("selector", " on") + r.phrase(": ", "reason")
}

func about(text string) func(auditedRequest) string {
	return func(r auditedRequest) string { return strings.ReplaceAll(text, "{}", r.id) }
}

// auditWords has the words for each action in the audit log.
var auditWords = map[string]func(auditedRequest) string{
	"POST /v1/rollouts": func(r auditedRequest) string {
		return strings.TrimSuffix(rolloutWords(r)+r.phrase(" within ", "within")+": "+r.text("reason", ""), ": ")
	},
	"POST /v1/rollouts/{id}/rollback": func(r auditedRequest) string {
		return "rolled back what the rollout " + r.id + " installed" + r.agents("selector", " on")
	},
	"POST /v1/rollouts/{id}/pause":  about("paused the rollout {}"),
	"POST /v1/rollouts/{id}/resume": about("resumed the rollout {}"),
	"POST /v1/rollouts/{id}/cancel": about("aborted the rollout {}"),
	"POST /v1/rollouts/{id}/retry":  about("retried the rollout {} where it had failed"),
	"POST /v1/commands/{id}/cancel": about("cancelled the command {}"),
	"POST /v1/commands/{id}/retry":  about("retried the command {}"),
	"DELETE /v1/desired/{id}":       about("removed what the rollout {} had assigned"),
	"POST /v1/pool/tasks": func(r auditedRequest) string {
		return "gave the pool a task: " + r.text("kind", "unknown") + " " + r.text("artifact", "")
	},

	"POST /v1/artifacts": func(r auditedRequest) string {
		return "published " + r.text("name", "an artifact") + " " + r.text("version", "")
	},
	"PUT /v1/uploads/{sha256}":                 about("uploaded a payload"),
	"GET /v1/payloads/{sha256}":                func(r auditedRequest) string { return "downloaded " + cmp.Or(r.detail, "a payload") },
	"GET /v1/swarm/{hash}/data":                func(r auditedRequest) string { return "downloaded " + cmp.Or(r.detail, "a payload") },
	"GET /v1/targets/{name}/{file}":            about("downloaded a payload of {} with a TUF client"),
	"POST /v1/deltas/forecast":                 about("had deltas made for a patch set"),
	"POST /v1/patchsets/draft":                 about("drafted a patch set"),
	"PUT /v1/policies/{name}/report":           about("reported a run of the policy {}"),
	"POST /v1/policies/{name}/pause":           about("paused the policy {}"),
	"POST /v1/policies/{name}/resume":          about("resumed the policy {}"),
	"DELETE /v1/policies/{name}":               about("removed the policy {}"),
	"POST /v1/patchsets/days/{id}/seen":        about("looked at the late machines of rollout {}"),
	"PUT /v1/patchsets/proposal":               about("gave the nodes a patch set to rehearse"),
	"POST /v1/mirror/fetch":                    func(r auditedRequest) string { return "fetched " + r.text("url", "a package") + " into a region" },
	"POST /v1/mirror/contents":                 about("added a file to a node's mirror"),
	"GET /v1/mirror/contents/{sha256}":         about("downloaded a file of a node's mirror"),
	"GET /v1/rollouts/{id}/files":              about("listed the files of rollout {} for a stick"),
	"GET /v1/artifacts/{name}/{version}/files": about("listed the files of {} for a bundle"),
	"POST /v1/mirror/check":                    about("verified the contents of all mirrors"),
	"GET /v1/mesh/snapshot":                    about("saved the state for a backup"),
	"GET /v1/snapshot":                         about("saved a snapshot"),
	"PATCH /v1/settings":                       settingWords,
	"POST /v1/settings/history/{change}/undo":  about("undid the change {} of settings"),

	"PUT /v1/agents/{id}/region":   func(r auditedRequest) string { return "moved " + r.id + " to the region " + r.text("region", "?") },
	"PATCH /v1/agents/{id}/labels": func(r auditedRequest) string { return "changed the labels of " + r.id + labelWords(r.body) },
	"POST /v1/agents/{id}/admit":   about("admitted the agent {}"),
	"POST /v1/agents/{id}/revoke":  about("revoked the agent {}"),
	"DELETE /v1/nodes/{id}":        about("removed the node {}"),
	"POST /v1/tokens": func(r auditedRequest) string {
		if old := r.text("replaces", ""); old != "" {
			return "created a token that replaces the agent " + old
		}
		return fmt.Sprintf("created a token for %s %ss", r.text("seats", "1"), r.text("kind", "agent"))
	},
	"DELETE /v1/tokens/{id}": about("revoked the token {}"),
	"POST /v1/operators": func(r auditedRequest) string {
		if r.text("renew", "") == "true" {
			return "renewed the key of the " + r.text("role", "operator") + " " + r.text("id", "")
		}
		return "created the " + r.text("role", "operator") + " " + r.text("id", "")
	},
	"POST /v1/operators/{id}/extend":  about("extended the credential of {}"),
	"DELETE /v1/operators/{id}":       about("revoked the operator {}"),
	"POST /v1/operators/self/upgrade": about("replaced an API token by a key"),
	"POST /v1/operators/recover":      about("recovered an operator with the root keys"),
	"PUT /v1/providers/{name}":        about("set the provider {}"),
	"DELETE /v1/providers/{name}":     about("removed the provider {}"),
	"POST /v1/sign-in":                about("tried to sign in"),
	"DELETE /v1/sign-in":              about("signed out"),
	"signed in":                       signInWords,
	"issuer keys":                     func(r auditedRequest) string { return "stated the keys of the provider " + r.id + ": " + r.detail },
	"operator recovered":              about("recovered the operator {}"),

	"POST /v1/acceptances":        exceptionWords,
	"DELETE /v1/acceptances/{id}": about("withdrew the acceptance {}"),

	"POST /v1/events/{id}/acknowledge": about("acknowledged the event {}"),
	"POST /v1/events/{id}/resolve":     about("resolved the event {}"),

	"PUT /v1/trust":               about("sent newly signed metadata"),
	"GET /v1/trust/roles/{role}":  about("read the metadata of the role {}"),
	"PUT /v1/trust/roles/{role}":  about("sent newly signed metadata of the role {}"),
	"POST /v1/trust/online-key":   about("replaced the online key"),
	"POST /v1/sealing-key/rotate": about("replaced the sealing key"),
	"POST /v1/ca/rotate":          about("started to rotate the certificate authority"),
	"POST /v1/ca/advance":         about("started the next stage of the rotation of the certificate authority"),

	"enrolled":             about("enrolled"),
	"POST /v1/enrol/agent": about("tried to enrol an agent"),
	"POST /v1/enrol/node":  about("tried to enrol a node"),
	"POST /v1/enrol/renew": about("tried to renew a certificate"),
}

func signInWords(r auditedRequest) string {
	return "signed in at " + r.id + " as " + r.text("role", "") + " for " + r.text("scope", "all") +
		r.phrase(", run ", "run") + r.phrase(", attempt ", "attempt") + r.phrase(", job ", "job") +
		r.phrase(", started by ", "actor") + r.phrase(", commit ", "commit") + r.phrase(", with the address ", "email") +
		"; the subject is " + r.text("sub", "")
}

func rolloutWords(r auditedRequest) string {
	what := r.text("artifact", "") + " " + r.text("version", "")
	switch kind := r.text("kind", string(KindInstall)); Kind(kind) {
	case KindInstall:
		if strings.TrimSpace(what) == "" {
			return "created a rollout"
		}
		return "rolled out " + what + r.agents("selector", " to")
	case KindRollback:
		return "rolled back " + what + r.agents("selector", " on")
	default:
		return "started " + strings.ReplaceAll(kind, "_", " ") + " " + what + r.agents("selector", " on")
	}
}

func settingWords(r auditedRequest) string {
	values, _ := r.body["values"].(map[string]any)
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if v := fmt.Sprint(values[key]); v == "" {
			changes = append(changes, key+" to its default")
		} else {
			changes = append(changes, key+" to "+v)
		}
	}
	if len(changes) == 0 {
		return "changed settings"
	}
	text := "changed " + strings.Join(changes, ", ")
	if layer := r.text("layer", ""); layer != "" && layer != string(LayerCluster) {
		text += " for " + layer
	}
	if lasts := r.text("for", ""); lasts != "" {
		text += ", for " + lasts
	}
	return text
}

func labelWords(body map[string]any) string {
	var changes []string
	set, _ := body["set"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(set)) {
		changes = append(changes, fmt.Sprintf("%s=%v", key, set[key]))
	}
	if len(changes) == 0 {
		return ""
	}
	return ": " + strings.Join(changes, ", ")
}

// fieldsOf returns the fields of a JSON object. Of a truncated one it returns those before
// the cut.
func fieldsOf(detail string) map[string]any {
	dec := json.NewDecoder(strings.NewReader(detail))
	out := map[string]any{}
	if t, err := dec.Token(); err != nil || t != json.Delim('{') {
		return out
	}
	for dec.More() {
		key, err := dec.Token()
		if err != nil {
			return out
		}
		var v any
		if dec.Decode(&v) != nil {
			return out
		}
		if name, ok := key.(string); ok {
			out[name] = v
		}
	}
	return out
}

// objectOf returns the part of a path that stands at the first {…} of its pattern. Actions
// without a pattern have only the object as target.
func objectOf(pattern, target string) string {
	at := slices.IndexFunc(strings.Split(pattern, "/"), func(part string) bool { return strings.HasPrefix(part, "{") })
	parts := strings.Split(target, "/")
	if at < 0 || at >= len(parts) {
		return target
	}
	if id, err := url.PathUnescape(parts[at]); err == nil {
		return id
	}
	return parts[at]
}
