package patches

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestFixesCell(t *testing.T) {
	both := []string{"CVE-2026-1002", "CVE-2026-1001"}
	for want, f := range map[string]api.Fixes{
		"-":                              {},
		"CVE-2026-1002 +1 ?":             {CVEs: both, CVECount: 2, Incomplete: "cut"},
		"CVE-2026-1001":                  {CVEs: both, CVECount: 2, NamedAgain: both[:1]},
		"CVE-2026-1002 +1 (named again)": {CVEs: both, CVECount: 2, NamedAgain: both},
	} {
		require.Equal(t, want, fixesCell(f))
	}
}
