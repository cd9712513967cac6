package patches

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/policy/drafting"
)

func TestPreviewOfAnUpgrade(t *testing.T) {
	plan := &api.UpgradePlan{Remove: []string{"libssl3"}, Edited: []api.EditedFile{{Path: "/etc/changed"}, {Path: "/etc/same"}, {Path: "/etc/generated"}}}
	compared := map[string]bool{"/etc/changed": true, "/etc/same": false}
	p := preview{Draft: &drafting.Draft{}, DryRun: &drafting.DryRun{Answers: []drafting.Answer{
		{PatchGroup: api.PatchGroup{Agents: 2, Members: []string{"web", "www"}}, Agent: "web", Result: &api.PatchResult{Upgrade: plan}, NewDefaults: compared},
		{PatchGroup: api.PatchGroup{Agents: 1, Members: []string{"till"}}, Problem: "shop is held"},
	}}}
	p.Agents = 4
	p.NotUpgraded = map[string][]string{"use Leapp": {"db"}}
	p.Set.Upgrade = &api.ReleaseUpgrade{From: "bookworm", To: "trixie"}
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetErr(&out)
	p.printNotes(cmd)
	for _, want := range []string{
		"would remove libssl3", "that have new versions: /etc/changed\n", "may have new versions: /etc/generated\n", "web alone",
		"2 of 4 machines", "(till): shop is held", "db: use Leapp", "no rollback",
	} {
		require.Contains(t, out.String(), want)
	}
	require.Contains(t, p.question(), "no rollback")
}

func TestUpgradeIsNeverPartial(t *testing.T) {
	for _, flag := range notForUpgrades {
		a := &approval{}
		flags := a.command().Flags()
		require.NoError(t, a.checkUpgrade())
		require.NoError(t, flags.Set(flag, "1"))
		require.Error(t, a.checkUpgrade(), flag)
	}
}

func TestPolicyCannotUpgrade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "monthly.yaml")
	require.NoError(t, os.WriteFile(file, []byte("when: daily 06:00-09:00 UTC\nrelease: trixie\n"), 0o600))
	_, err := readPolicy(t.Context(), file, wholePolicy, nil, io.Discard)
	require.ErrorContains(t, err, "release")
}
