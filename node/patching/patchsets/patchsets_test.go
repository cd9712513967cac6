package patchsets

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAssignedSetsAreKept(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, time.June, 1, 0, 0, 0, 0, time.UTC)
	var all []api.Artifact
	for months, version := range []string{"june", "may", "april", "march", "february"} {
		all = append(all, api.Artifact{Version: version, PublishedAt: now.AddDate(0, -months, 0)})
	}
	require.Equal(t, all[:2], toKeep(all, nil, now))
	require.Equal(t, []api.Artifact{all[0], all[1], all[3]}, toKeep(all, []string{"june", "march"}, now))
}

func TestSetsWithTheSameBytesKeepTheirNames(t *testing.T) {
	t.Parallel()
	first := &keptSet{artifact: api.Artifact{Version: "late-1", SHA256: "same"}}
	second := &keptSet{artifact: api.Artifact{Version: "late-2", SHA256: "same"}}
	require.Nil(t, findKept([]*keptSet{first}, second.artifact))
	require.Same(t, second, findKept([]*keptSet{first, second}, second.artifact))
}
