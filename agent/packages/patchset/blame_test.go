package patchset

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestLargePlanStillNamesItsCulprit(t *testing.T) {
	p := Plan{Faults: []Fault{{Name: "0", Reason: "no licence"}}}
	for i := range 2 * api.MaxPatchNotes {
		p.Changes = append(p.Changes, api.PackageChange{Name: strconv.Itoa(i), Installed: "1", Version: "2"})
	}
	result := p.Observe(func(api.PackageChange) (string, bool) { return "1", false }).Trim()
	require.False(t, result.Cut)
	require.Len(t, result.Failed, 1)
	require.Len(t, result.Kept, api.MaxPatchNotes)
}
