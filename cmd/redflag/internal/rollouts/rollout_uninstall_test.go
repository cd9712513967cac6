package rollouts

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRollbackAsksBeforeAnUninstaller(t *testing.T) {
	for _, c := range []struct {
		typed, args string
		goes        bool
	}{{"", "r-1", false}, {"no\n", "r-1", false}, {"yes\n", "r-1", true}, {"", "r-1 --yes", true}} {
		var req api.RollbackRequest
		cmd := &cobra.Command{RunE: func(*cobra.Command, []string) error {
			if req.Uninstall {
				return nil
			}
			return api.Errorf(api.CodeConflict, "on 1 machine (till)").WithReason(api.ReasonUninstalls)
		}}
		askBeforeUninstall(cmd, &req)
		var shown strings.Builder
		cmd.SetIn(strings.NewReader(c.typed))
		cmd.SetOut(&shown)
		cmd.SetErr(&shown)
		cmd.SetArgs(strings.Fields(c.args))
		require.Equal(t, c.goes, cmd.Execute() == nil, c)
		require.Equal(t, c.goes, req.Uninstall, c)
		require.Equal(t, c.args == "r-1", strings.Contains(shown.String(), "(till)"), c)
	}
}
