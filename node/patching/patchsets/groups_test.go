package patchsets

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestNoMachineRehearsesForOneThatMayNotPatch(t *testing.T) {
	l := missingUpdates{groups: map[string]*group{"tills": {agents: []string{"a", "b"}}, "alone": {agents: []string{"c"}}}}
	l.ungroup([]string{"a", "c"})
	want := []api.PatchGroup{{Agents: 1, Example: "b", Members: []string{"b"}, Online: []string{"b"}}}
	require.Equal(t, want, l.groupsOf([]string{"a", "b", "c"}))
}
