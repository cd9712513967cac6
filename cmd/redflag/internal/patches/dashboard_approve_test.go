package patches

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
)

// The page can neither choose the keys nor skip the rehearsal.
func TestDashboardApprovesWithKnownFlagsOnly(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{
		"keys": "has an invalid value", "role": "has an invalid value", "rehearse-within": "has an invalid value", "only": "no signing keys",
	} {
		req := approvals.Request{Version: "2026-12", Flags: map[string][]string{flag: {"0"}}}
		_, err := pageApprover{keys: t.TempDir(), client: func() *api.Client { return nil }}.prepare(t.Context(), req, nil)
		require.ErrorContains(t, err, want, flag)
	}
}
