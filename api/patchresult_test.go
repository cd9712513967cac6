package api

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPatchResultIsBounded(t *testing.T) {
	require.Nil(t, (*PatchResult)(nil).Trim())
	p := &PatchResult{Kept: make([]KeptPackage, 10*MaxPatchNotes), Sources: []SkippedSource{{URL: "http://x/", Reason: "404\n\x1b[31mred"}}}
	for i := range p.Kept {
		p.Kept[i] = KeptPackage{Name: strings.Repeat("n", 1000), Reason: strings.Repeat("é", 1000)}
	}
	got := p.Trim()
	require.Len(t, got.Kept, MaxPatchNotes)
	require.True(t, got.Cut)
	require.LessOrEqual(t, len(got.Kept[0].Name)+len(got.Kept[0].Reason), maxInventoryText+maxPatchText)
	require.NotContains(t, got.Sources[0].Reason, "\n")
	require.False(t, (&PatchResult{Installed: 3}).Trim().Cut)
}

func TestProposalsAreNamedByTheirContent(t *testing.T) {
	c := Content{SHA256: strings.Repeat("ab", 32), Size: 1234}
	got, err := ParseProposal(ProposalVersion(c))
	require.NoError(t, err)
	require.Equal(t, c, got)
	require.NoError(t, KindRehearsePatches.CheckSubject(ProposalArtifact, ProposalVersion(c)))
	require.Error(t, KindRehearsePatches.CheckSubject("web", ProposalVersion(c)))
	for _, bad := range []string{"", "2026-12", c.SHA256, c.SHA256 + "-0", c.SHA256 + "-01234", c.SHA256 + "-99999999999"} {
		_, err := ParseProposal(bad)
		require.Error(t, err, bad)
	}
}
