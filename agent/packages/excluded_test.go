package packages

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/api"
)

// slowSolver takes ten seconds for each question. Every 16th of its packages needs libssl.
type slowSolver struct {
	Program
	Scanner
	questions int
}

func (*slowSolver) Present() bool { return true }

func (s *slowSolver) Simulate(_ context.Context, updates []api.PackageChange) ([]api.PackageChange, error) {
	s.questions++
	time.Sleep(10 * time.Second)
	for _, u := range updates {
		if u.Name[len(u.Name)-1] == 'f' {
			return append(updates, api.PackageChange{Name: "libssl", Installed: "1", Version: "2"}), nil
		}
	}
	return updates, nil
}

func TestSearchForExcludedGoesOnWithTheNextScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		solver := &slowSolver{}
		m := With(&system.System{Root: t.TempDir()}, &Manager{Program: solver, Scanner: solver})
		scan := func(exclusion string) (waiting []string) {
			inv := &api.Inventory{Manager: "apt", Updates: []api.PackageUpdate{{Name: "libssl", Installed: "1", Candidate: "2"}}}
			for i := range 32 {
				inv.Updates = append(inv.Updates, api.PackageUpdate{Name: fmt.Sprintf("p%02x", i), Installed: "1", Candidate: "2"})
			}
			m.MarkNeedsExcluded(t.Context(), inv, []string{exclusion})
			for _, u := range inv.Updates {
				if u.NeedsExcluded == exclusion {
					waiting = append(waiting, u.Name)
				}
			}
			return waiting
		}
		require.Empty(t, scan("libssl=1.5"))
		require.Zero(t, solver.questions, "no update is excluded")

		began := time.Now()
		require.Less(t, len(scan("libssl")), 2)
		require.Less(t, time.Since(began), 2*searchTime)
		scan("libssl")
		require.Equal(t, []string{"p0f", "p1f"}, scan("libssl"))

		solver.questions = 0
		require.Equal(t, []string{"p0f", "p1f"}, scan("libssl"))
		require.Zero(t, solver.questions, "nothing has changed")
	})
}
