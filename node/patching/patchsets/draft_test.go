package patchsets

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An operator can make one draft after the other: the oldest finished one makes room. Only drafts
// that are still being made count.
func TestFinishedDraftsMakeRoom(t *testing.T) {
	p := &PatchSets{drafts: map[string]*draft{}}
	for i := range maxDrafts {
		p.drafts[strconv.Itoa(i)] = &draft{}
	}
	require.False(t, p.forgetDrafts())
	p.drafts["3"].finished = time.Now().Add(-time.Minute)
	p.drafts["5"].finished = time.Now()
	require.True(t, p.forgetDrafts())
	require.NotContains(t, p.drafts, "3")
	require.Contains(t, p.drafts, "5")
}
