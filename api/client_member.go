package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// Nodes ignore the fields of agents that they do not know. Nodes up to 1fa3513 refuse the
// request instead, and name the first such field. The sender then repeats the request without it.
//
// So a new field of such a request must be optional, and its name must differ from those of the other
// optional fields in the request. TestNewFieldsCanBeLeftOut in e2e/compat checks both.

// MemberClient returns a client for an agent or a node, with the base URLs of its servers. It leaves out
// optional fields that a node of an earlier version refuses, and its errors name no flags of the CLI.
func MemberClient(h *http.Client, servers ...string) *Client {
	return &Client{Servers: servers, HTTP: h, member: true}
}

const (
	// refusalLasts is how long a field is left out before the node gets it again: the node may have been upgraded.
	refusalLasts = 5 * time.Minute
	// maxRefusals bounds the entries of refusedFields.
	maxRefusals = 1024
)

// receiver is a server that gets one type of request.
type receiver struct {
	server  string
	request reflect.Type
}

// refusal lists the JSON names of the fields that a receiver has refused.
type refusal struct {
	fields []string
	until  time.Time
}

// refusedFields is shared by all clients of the process, because most of them make a single request.
var refusedFields = struct {
	sync.Mutex
	by map[receiver]refusal
}{by: map[receiver]refusal{}}

func (r receiver) refused() []string {
	refusedFields.Lock()
	defer refusedFields.Unlock()
	if known := refusedFields.by[r]; time.Now().Before(known.until) {
		return known.fields
	}
	return nil
}

func (r receiver) remember(fields []string) {
	refusedFields.Lock()
	defer refusedFields.Unlock()
	if len(refusedFields.by) >= maxRefusals {
		clear(refusedFields.by)
	}
	refusedFields.by[r] = refusal{fields, time.Now().Add(refusalLasts)}
}

// asTooOld explains the refusal of a field that this version has sent. It returns other errors as they are.
func asTooOld(err error, server string) error {
	if e, ok := errors.AsType[*Error](err); ok {
		if field := refusedField(e); field != "" {
			return Errorf(CodeInvalid, "the node at %s runs an earlier version, which does not know %q", server, field).
				WithHint("upgrade the nodes, or leave that option out")
		}
	}
	return err
}

// tryKnown sends body, the JSON of a request, without the fields that the receiver refuses. A node decodes
// a request before it acts, so repeating a refused one is safe.
func (c *Client) tryKnown(ctx context.Context, method, path string, to receiver, body []byte, out any) error {
	fields := to.refused()
	for sent := without(body, to.request, fields); ; {
		err := c.try(ctx, method, to.server+path, bytes.NewReader(sent), int64(len(sent)), out)
		e, ok := errors.AsType[*Error](err)
		if !ok {
			return err
		}
		field := refusedField(e)
		if field == "" {
			return err
		}
		fields = append(slices.Clip(fields), field)
		shorter := without(body, to.request, fields)
		if len(shorter) >= len(sent) {
			return e.WithHint("the node runs an earlier version: upgrade it")
		}
		to.remember(fields)
		sent = shorter
	}
}

// without returns body, the JSON of a value of type t, without the optional fields that have these names.
func without(body []byte, t reflect.Type, names []string) []byte {
	if len(names) == 0 {
		return body
	}
	v := reflect.New(t) // a copy, because the request belongs to the caller
	if json.Unmarshal(body, v.Interface()) != nil {
		return body
	}
	clearFields(v, names)
	shorter, err := json.Marshal(v.Interface())
	if err != nil {
		return body
	}
	return shorter
}

// clearFields sets the optional fields with these JSON names to zero, at any depth. It leaves maps alone:
// their keys are data, such as the names of labels.
func clearFields(v reflect.Value, names []string) {
	switch k := v.Kind(); {
	case k == reflect.Pointer:
		clearFields(v.Elem(), names)
	case k == reflect.Slice && v.Type().Elem().Kind() != reflect.Uint8:
		for i := range v.Len() {
			clearFields(v.Index(i), names)
		}
	case k == reflect.Struct:
		for field, value := range v.Fields() {
			name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
			switch {
			case !field.IsExported():
			case strings.Contains(options, "omit") && slices.Contains(names, name):
				value.SetZero()
			default:
				clearFields(value, names)
			}
		}
	}
}
