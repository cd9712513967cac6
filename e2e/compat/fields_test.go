package compat

import (
	"io/fs"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// ofAgents has a value of each request that agents send as JSON.
var ofAgents = []any{
	api.EnrolAgentRequest{},
	api.RenewRequest{},
	api.PollRequest{},
	api.AnnounceRequest{},
	api.PackageReport{},
	api.MirrorUsage{},
	api.Content{},
	api.ImageObject{},
}

// api.MemberClient leaves out the optional fields with the name that a released node refuses. That must
// remove each field that the node does not know, and none that it knows.
func TestNewFieldsCanBeLeftOut(t *testing.T) {
	for _, version := range []string{"993e4e2", "1fa3513"} { // later nodes ignore unknown fields
		exports, err := fs.ReadFile(recorded, "versions/"+version+"/exports.txt")
		require.NoError(t, err)
		for _, request := range ofAgents {
			known, added := map[string]string{}, map[string]string{} // optional fields, by JSON name
			var walk func(reflect.Type)
			walk = func(of reflect.Type) {
				for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice {
					of = of.Elem()
				}
				if of.Kind() != reflect.Struct || of.PkgPath() != "redflag/api" || !strings.Contains(string(exports), apiField+of.Name()+".") {
					return // a node that does not know a request has no route for it
				}
				for field := range of.Fields() {
					name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
					full, optional := of.Name()+"."+field.Name, strings.Contains(options, "omit")
					switch {
					case name == "-", full == "SwarmMember.Region": // only nodes set it
					case !strings.Contains(string(exports), apiField+full+" "):
						require.True(t, optional, "%s needs omitempty or omitzero for nodes of %s", full, version)
						added[name] = full
					case optional:
						known[name] = full
						fallthrough
					default:
						walk(field.Type)
					}
				}
			}
			walk(reflect.TypeOf(request))
			for name, field := range added {
				require.Empty(t, known[name], "%s needs another JSON name: nodes of %s would lose this field too", field, version)
			}
		}
	}
}

// apiField begins the line of a field of the package api in exports.txt.
const apiField = "api field "
