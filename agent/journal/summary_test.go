package journal

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestScanSummaryIsThatOfTheLastScan(t *testing.T) {
	j := testJournal(t, filepath.Join(t.TempDir(), "journal.db"))
	for _, scan := range []api.Inventory{{Problem: "apt is broken"}, {Pending: 3, Security: 2}, {Problem: "broken again"}} {
		require.NoError(t, j.ReportScan(&scan))
		got, err := j.ScanSummary()
		require.NoError(t, err)
		require.Equal(t, scan.Problem, got.Problem)
		require.Equal(t, scan.Security, got.Security)
		_, err = j.LastScan()
		require.NoError(t, err)
	}
}
