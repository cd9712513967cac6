package polls

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/trust"
)

func TestReplacements(t *testing.T) {
	for name, tc := range map[string]struct {
		rivals    string // the latest rollout first; k keeps earlier ones, b has begun, w waits for its wave
		installed string
		signed    map[string]*api.TargetFor
		want      string
	}{
		"the newest wins":     {rivals: "4 3 2 1", want: "3>4 2>4 1>4"},
		"not yet there":       {rivals: "3w 2 1", want: "1>2"},
		"has begun":           {rivals: "3 2 1b", want: "2>3"},
		"keeps earlier ones":  {rivals: "3k 2 1", want: "1>2"},
		"same or lower":       {rivals: "2 2 3"},
		"needs a step":        {rivals: "4 3 2", installed: "1", signed: map[string]*api.TargetFor{"4": {MinInstalled: "2"}}, want: "2>3"},
		"needs two steps":     {rivals: "4 3 2", installed: "1", signed: map[string]*api.TargetFor{"4": {MinInstalled: "3"}, "3": {MinInstalled: "2"}}},
		"has made the step":   {rivals: "4 3", installed: "2", signed: map[string]*api.TargetFor{"4": {MinInstalled: "2"}}, want: "3>4"},
		"is about to need it": {rivals: "3 2 1b", signed: map[string]*api.TargetFor{"3": {MinInstalled: "2"}}},
		"for other machines":  {rivals: "2 1", signed: map[string]*api.TargetFor{"2": {Arch: []string{"arm"}}}},
	} {
		var rivals []state.Rival
		for r := range strings.FieldsSeq(tc.rivals) {
			v := r[:1]
			rivals = append(rivals, state.Rival{
				Command: api.Command{ID: v, RolloutID: v, Version: v}, Reaches: r != v+"w", Replaceable: r != v+"b", KeepEarlier: r == v+"k",
			})
		}
		var got []string
		for _, e := range replacements(rivals, trust.Machine{Arch: "amd64", Installed: tc.installed}, func(_, v string) *api.TargetFor { return tc.signed[v] }) {
			got = append(got, e.CommandID+">"+e.By)
		}
		require.Equal(t, tc.want, strings.Join(got, " "), name)
	}
}
