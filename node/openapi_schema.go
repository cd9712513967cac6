package node

import (
	"encoding"
	"encoding/json"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/web"
)

// parameters describes the parameters of paths, queries and headers.
var parameters = map[string]string{
	"after":       "cursor from the field next of the previous page",
	"agent":       "ID of an agent",
	"artifact":    "name of an artifact",
	"below":       "a version: only machines that have a lower one of the package",
	"by":          "group by artifact, region, result or class; compliance by region or label:KEY",
	"change":      "number of the change, from the history",
	"class":       "error class of failed commands, such as health or disk",
	"condition":   "the code of a condition, such as needs_restart: only agents that have it",
	"correlation": "correlation ID of a request",
	"differing":   "true for agents that are online and do not have an assigned version",
	"silent":      "true for agents that have missed their last polls",
	"search":      "parts of an ID, separated by spaces; case does not matter",
	"sort":        "id, region, condition, activity, system or updates; with a leading - in reverse order",
	"scan":        "true to add the last scan of each agent, without its lists",
	"caps":        "true to add the rate limits that the settings give each agent",
	"windows":     "maintenance windows, separated by semicolons, such as mon-fri 22:00-04:00 Europe/Berlin",
	"zone":        "the time zone that local stands for; without it, such a window has no times",
	"reads":       "false to leave out the commands that only read from a machine, such as scans and dry runs",
	"site":        "the name of a site: only its agents",
	"failed":      "true for commands that failed, timed out or were rolled back",
	"file":        "name of a metadata file, such as timestamp.json or 1.root.json",
	"from":        "start: a time (RFC 3339), or a duration before now such as 24h",
	"grep":        "phrase to search for",
	"only":        "days for no more than the daily counts of all machines, which is quicker",
	"order":       "oldest (the default) or newest: with which line the answer begins",
	"id":          "ID of the object",
	"key":         "key of a setting; all settings if missing",
	"level":       "lowest level: debug, info, warn or error",
	"limit":       "maximum number of items on a page",
	"name":        "name of an artifact or package",
	"newest":      "true for the newest records first",
	"node":        "ID of a node",
	"package":     "name of a package of the operating system",
	"region":      "name of a region",
	"rollout":     "ID of a rollout",
	"role":        "targets, or the name of a delegated role",
	"security":    "true for security updates only",
	"image":       "beginning of the name of an image, such as docker.io/library/debian",
	"path":        "the path from which the caller has reported the policy",
	"select":      "all, region:NAME, label:KEY=VALUE or agent:ID; may be repeated",
	"sha256":      "SHA-256 of a payload, in hex",
	"sha512":      "has no effect: repositories with SHA-512 checksums are always included",
	"hash":        "info hash of a payload, in hex",
	"since":       "only items since this time",
	"state":       "state of commands; for events: open, acknowledged, unresolved or resolved",
	"severity":    "lowest severity: info, warning or critical",
	"notifier":    "ok or failing: the reader passes events on, and has or has not succeeded; after 26 hours without ok, the event notifier_silent opens; gone: it is no longer to be watched",
	"computer":    "with notifier: the name of the reader's computer",
	"partner":     "the operator of the notifier with which the reader shares its mails; the answer says how far that one has mailed",
	"standby":     "with notifier: true if the reader mails only what its partner has not",
	"mailed":      "with notifier: how far the reader has mailed, as START.SEQ.REMINDED.TO; see MailReceipt",
	"oldest":      "true for the oldest events first",
	"step":        "interval of the counts: 5m or 1h",
	"stolen":      "true to remove a node that is still running",
	"to":          "end, in the format of from; now if missing",
	"origin":      "URL of the file at its source; may be repeated",
	"key_id":      "ID of a key of the role, which a reader of a scope must know; may be repeated",
	"tracker":     "announce URL for the file; the node's own tracker if missing",
	"until":       "only items before this time",
	"version":     "version of an artifact or package",
	"action":      "part of the action of an audit record, or of its summary",
	"cve":         "ID of a CVE: only updates that fix it; may be repeated",
	"days":        "length of the period that ends today; 90 if missing",
	"format":      "html (the default) or csv",
	"kind":        "deb, rpm, image or payload; for an estimated download the kind of command, install if missing",
	"proposal":    "SHA256-SIZE of a patch set from PUT /v1/patchsets/proposal, instead of artifact and version",
	"plan":        "the Plan of a rollout as JSON, instead of urgent: adds the warnings and refusals of its creation",
	"within":      "how far to look ahead, such as 7d; the default is 24h",
	"urgent":      "true for an urgent rollout",
	"limit_days":  "days after which a missing security update is overdue",
	"month":       "a month in UTC, such as 2026-12, instead of days",
	"source":      "name of the source package",
	"who":         "part of the name of a caller",

	"If-Match":            "ETag of the version that the change is based on",
	web.HeaderIdempotency: "a unique value of the client; a request with the same value has no further effect",
}

func (d *schemas) operation(method, path string, r web.Route) map[string]any {
	op := r.Doc
	list := []any{}
	parameter := func(in, name string, required bool) {
		list = append(list, map[string]any{
			"in": in, "name": name, "required": required, "description": parameters[name], "schema": map[string]any{"type": "string"},
		})
	}
	for _, m := range pathParameter.FindAllStringSubmatch(path, -1) {
		parameter("path", m[1], true)
	}
	for _, q := range op.Query {
		parameter("query", q, false)
	}
	answer := map[string]any{"description": "success"}
	switch {
	case op.Media != "":
		answer["content"] = map[string]any{op.Media: map[string]any{}}
	case op.Out != nil:
		answer["content"] = content("application/json", d.of(op.Out))
	}
	if op.ETag {
		answer["headers"] = map[string]any{"ETag": map[string]any{"schema": map[string]any{"type": "string"}}}
		if method != http.MethodGet {
			parameter("header", "If-Match", false)
		}
	}
	if op.Once {
		parameter("header", web.HeaderIdempotency, false)
	}
	responses := d.problems(method, path, r)
	responses["200"] = answer
	out := map[string]any{"operationId": op.ID, "summary": op.Summary, "parameters": list, "responses": responses}
	switch {
	case op.Upload:
		out["requestBody"] = map[string]any{"required": true, "content": map[string]any{"application/octet-stream": map[string]any{}}}
	case op.In != nil:
		out["requestBody"] = map[string]any{"required": true, "content": content("application/json", d.of(op.In))}
	}
	out["security"], out["description"] = credentialsFor(method, r)
	return out
}

// problems returns the error responses of an operation.
func (d *schemas) problems(method, path string, r web.Route) map[string]any {
	out, op := map[string]any{}, r.Doc
	add := func(code api.Code, when string) {
		out[strconv.Itoa(code.HTTPStatus())] = map[string]any{
			"description": when, "content": content("application/problem+json", d.of(api.Problem{})),
		}
	}
	changes := method != http.MethodGet
	if changes || len(op.Query) > 0 || strings.Contains(path, "{") {
		add(api.CodeInvalid, "the request is invalid")
	}
	if r.Caller != web.Anybody {
		add(api.CodeUnauthenticated, "the token is missing or invalid")
		add(api.CodeDenied, "the operator's role or scope does not allow this")
	}
	if strings.Contains(path, "{") {
		add(api.CodeNotFound, "the object does not exist")
	}
	if changes {
		add(api.CodeConflict, "the change contradicts the current state")
		add(api.CodeRateLimited, "the queue is full, or there were too many requests: retry after the time in Retry-After")
	}
	if changes && op.ETag {
		add(api.CodeStale, "the version in If-Match is not the current one")
	}
	if op.Upload || op.In != nil {
		add(api.CodeTooLarge, "the body is too large")
	}
	out["default"] = map[string]any{
		"description": "any other problem", "content": content("application/problem+json", d.of(api.Problem{})),
	}
	return out
}

// values lists the values of string types. Lists marked open can grow: agents of newer
// versions may know more kinds of commands.
var values = map[reflect.Type]struct {
	of   []any
	open bool
}{
	reflect.TypeFor[api.Kind]():         {of: anys(api.Kinds), open: true},
	reflect.TypeFor[api.State]():        {of: anys(api.States)},
	reflect.TypeFor[api.RolloutState](): {of: []any{api.RolloutRunning, api.RolloutPaused, api.RolloutHalted, api.RolloutDone, api.RolloutCancelled}},
	reflect.TypeFor[api.Status]():       {of: []any{api.StatusOK, api.StatusWarn, api.StatusCritical}},
	reflect.TypeFor[api.TokenKind]():    {of: []any{api.TokenAgent, api.TokenNode}},
	reflect.TypeFor[api.OperatorRole](): {of: []any{api.OperatorViewer, api.OperatorRuns, api.OperatorAdmin}},
	reflect.TypeFor[api.InstallType]():  {of: anys(api.InstallTypes)},
	reflect.TypeFor[api.CheckKind]():    {of: []any{api.CheckCommand, api.CheckHTTP, api.CheckTCP, api.CheckUnit}},
	reflect.TypeFor[api.EventState]():   {of: []any{api.EventOpen, api.EventAcknowledged, api.EventResolved}},
	reflect.TypeFor[api.Severity]():     {of: anys(api.Severities)},
}

func anys[T any](list []T) []any {
	out := make([]any, len(list))
	for i, v := range list {
		out[i] = v
	}
	return out
}

// schemas converts Go types to JSON Schema (2020-12, as OpenAPI 3.1 requires), according
// to their encoding by encoding/json. Named structs are described once.
type schemas struct{ named map[string]any }

func newSchemas() *schemas { return &schemas{named: map[string]any{}} }

var (
	typeTime = reflect.TypeFor[time.Time]()
	typeRaw  = reflect.TypeFor[json.RawMessage]()
	typeText = reflect.TypeFor[encoding.TextMarshaler]()
)

func (d *schemas) of(v any) map[string]any { return d.typ(reflect.TypeOf(v)) }

func (d *schemas) typ(t reflect.Type) map[string]any {
	switch {
	case t == typeTime:
		return map[string]any{"type": "string", "format": "date-time"}
	case t == typeRaw || t.Kind() == reflect.Interface:
		return map[string]any{}
	case t.Implements(typeText):
		return map[string]any{"type": "string"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return d.typ(t.Elem())
	case reflect.Bool:
		return map[string]any{"type": "boolean"}
	case reflect.String:
		return text(t)
	case reflect.Float32, reflect.Float64:
		return map[string]any{"type": "number"}
	case reflect.Slice, reflect.Array:
		if t.Elem().Kind() == reflect.Uint8 {
			return map[string]any{"type": []string{"string", "null"}, "contentEncoding": "base64"}
		}
		return map[string]any{"type": []string{"array", "null"}, "items": d.typ(t.Elem())}
	case reflect.Map:
		return map[string]any{"type": []string{"object", "null"}, "additionalProperties": d.typ(t.Elem())}
	case reflect.Struct:
		return d.structure(t)
	default:
		return map[string]any{"type": "integer"}
	}
}

// text returns the schema of a string type, with its values if they are known.
func text(t reflect.Type) map[string]any {
	v, known := values[t]
	switch {
	case !known:
		return map[string]any{"type": "string"}
	case v.open:
		return map[string]any{"type": "string", "examples": v.of}
	default:
		return map[string]any{"type": "string", "enum": v.of}
	}
}

// notInNames matches what cannot be in the name of a schema: generic types have packages
// in their names.
var notInNames = regexp.MustCompile(`[^A-Za-z0-9]+`)

func (d *schemas) structure(t reflect.Type) map[string]any {
	name := t.Name()
	if base, of, generic := strings.Cut(name, "["); generic {
		name = base + "_" + of[strings.LastIndexByte(of, '.')+1:]
	}
	name = strings.Trim(notInNames.ReplaceAllString(name, "_"), "_")
	ref := map[string]any{"$ref": "#/components/schemas/" + name}
	if _, known := d.named[name]; known {
		return ref
	}
	schema := map[string]any{"type": "object"}
	d.named[name] = schema // first, for recursive types
	properties, required := map[string]any{}, []string{}
	d.fields(t, properties, &required)
	schema["properties"] = properties
	if len(required) > 0 {
		schema["required"] = required
	}
	return ref
}

// optional has the fields that answers always contain, but that a request may leave out.
var optional = map[string]bool{"api.Plan.Gates": true}

func (d *schemas) fields(t reflect.Type, properties map[string]any, required *[]string) {
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-" || (!f.IsExported() && !f.Anonymous):
			continue
		case f.Anonymous && name == "":
			inner := f.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			d.fields(inner, properties, required)
			continue
		case name == "":
			name = f.Name
		}
		schema := d.typ(f.Type)
		if f.Type.Kind() == reflect.Pointer && !strings.Contains(options, "omit") {
			schema = map[string]any{"anyOf": []any{schema, map[string]any{"type": "null"}}}
		}
		if description := fieldDescriptions()[fieldKey(t, f.Name)]; description != "" {
			schema["description"] = description
		}
		properties[name] = schema
		if !strings.Contains(options, "omit") && !optional[fieldKey(t, f.Name)] {
			*required = append(*required, name)
		}
	}
}
