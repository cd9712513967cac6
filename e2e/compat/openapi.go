package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// OpenAPI lists the operations of an OpenAPI document with their parameters, fields and values.
func OpenAPI(document []byte) ([]string, error) {
	d := openAPI{lines: map[string]bool{}}
	if err := json.Unmarshal(document, &d); err != nil {
		return nil, fmt.Errorf("read OpenAPI document: %w", err)
	}
	for path, item := range d.Paths {
		for method, op := range item {
			d.operation(strings.ToUpper(method)+" "+pathParameter.ReplaceAllString(path, "{}"), op)
		}
	}
	return slices.Sorted(maps.Keys(d.lines)), nil
}

// pathParameter matches a parameter in a path. Its name does not matter to callers.
var pathParameter = regexp.MustCompile(`\{[^}]*\}`)

type openAPI struct {
	Paths      map[string]map[string]operation
	Components struct{ Schemas map[string]schema }
	lines      map[string]bool
}

type operation struct {
	Parameters []struct {
		In, Name string
		Required bool
	}
	RequestBody struct{ Content map[string]media }
	Responses   map[string]struct{ Content map[string]media }
}

type media struct{ Schema schema }

type schema struct {
	Ref                  string `json:"$ref"`
	Type                 any
	Enum                 []any
	Required             []string
	Properties           map[string]schema
	Items                *schema
	AdditionalProperties any
}

func (d *openAPI) add(format string, args ...any) { d.lines[fmt.Sprintf(format, args...)] = true }

func (d *openAPI) operation(name string, op operation) {
	d.add("%s", name)
	for _, p := range op.Parameters {
		if p.In == "path" {
			continue
		}
		d.add("%s takes %s %s", name, p.In, p.Name)
		if p.Required {
			d.add("%s%s%s %s", name, demands, p.In, p.Name)
		}
	}
	for typ, m := range op.RequestBody.Content {
		d.add("%s takes %s", name, typ)
		d.fields(name+" takes ", "", m.Schema, nil)
		s, _ := d.resolve(m.Schema, nil)
		for _, field := range s.Required {
			d.add("%s%s.%s", name, demands, field)
		}
	}
	for status, r := range op.Responses {
		d.add("%s answers %s", name, status)
		for typ, m := range r.Content {
			d.add("%s answers %s %s", name, status, typ)
			d.fields(name+" answers "+status+" ", "", m.Schema, nil)
		}
	}
}

// fields adds a line for each field below a schema, and for each value that it can have.
// within lists the references followed so far, because schemas can be recursive.
func (d *openAPI) fields(where, at string, s schema, within []string) {
	s, within = d.resolve(s, within)
	if typ := typeOf(s.Type); typ != "" {
		d.add("%s%s %s", where, at, typ)
	}
	for _, value := range s.Enum {
		d.add("%s%s = %v", where, at, value)
	}
	for name, f := range s.Properties {
		d.fields(where, at+"."+name, f, within)
	}
	if s.Items != nil {
		d.fields(where, at+"[]", *s.Items, within)
	}
	if _, ok := s.AdditionalProperties.(map[string]any); ok {
		var values schema
		if b, err := json.Marshal(s.AdditionalProperties); err == nil && json.Unmarshal(b, &values) == nil {
			d.fields(where, at+"{}", values, within)
		}
	}
}

func (d *openAPI) resolve(s schema, within []string) (schema, []string) {
	for s.Ref != "" {
		if slices.Contains(within, s.Ref) {
			return schema{}, within
		}
		within = append(slices.Clip(within), s.Ref)
		s = d.Components.Schemas[s.Ref[strings.LastIndex(s.Ref, "/")+1:]]
	}
	return s, within
}

// typeOf returns a JSON type, or a list of them without null: "object", or "integer|string".
func typeOf(v any) string {
	if name, ok := v.(string); ok {
		return name
	}
	var names []string
	if list, ok := v.([]any); ok {
		for _, name := range list {
			if name != "null" {
				names = append(names, fmt.Sprint(name))
			}
		}
	}
	slices.Sort(names)
	return strings.Join(names, "|")
}
