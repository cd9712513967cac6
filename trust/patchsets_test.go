package trust_test

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/trusttest"
)

func confinedSet() trust.Target {
	t := trusttest.Target("patches", "2035-01-09-monthly", "patches.json", []byte("{}"), strings.Repeat("0", 40), 1<<18)
	t.Custom.Install = &api.Install{
		Type: api.InstallPatches, Confined: true, Reboot: api.RebootAlways, StepTimeout: api.Duration(time.Hour), CheckWithin: api.Duration(time.Minute),
		Checks: []api.HealthCheck{{Kind: api.CheckUnit, Target: "nginx.service"}, {Kind: api.CheckTCP, Target: "127.0.0.1:80"}},
	}
	return t
}

// verdicts returns what an agent and a node say about a target that a role for patch sets has signed.
func verdicts(t *testing.T, target trust.Target) (agent, node error) {
	t.Helper()
	repo := trusttest.NewRepository(t)
	file := repo.ServeLimited(target)
	v, err := trust.Open(t.TempDir(), repo.Root())
	require.NoError(t, err)
	_, agent = v.Target(t.Context(), repo.Fetch, target.Path)
	_, node = trust.CheckDelegated(repo.Targets(), "timer", file, time.Now())
	return agent, node
}

func TestLimitedRoleSignsOnlyPatchSets(t *testing.T) {
	t.Parallel()
	agent, node := verdicts(t, confinedSet())
	require.NoError(t, agent)
	require.NoError(t, node)

	sum := strings.Repeat("a", 64)
	ways := map[string]func(*api.TargetCustom){
		"no install":       func(c *api.TargetCustom) { c.Install = nil },
		"not confined":     func(c *api.TargetCustom) { c.Install.Confined = false },
		"another artifact": func(c *api.TargetCustom) { c.Name = "app" },
		"another file":     func(c *api.TargetCustom) { c.FileName = "before.json" },
		"a kept record":    func(c *api.TargetCustom) { c.Version = "0.0.0-machine.before.2026-12" },
		"a command": func(c *api.TargetCustom) {
			c.Install.Checks[1] = api.HealthCheck{Kind: api.CheckCommand, Target: "true"}
		},
		"a request": func(c *api.TargetCustom) {
			c.Install.Checks[0] = api.HealthCheck{Kind: api.CheckHTTP, Target: "http://127.0.0.1/stop"}
		},
		"a short step": func(c *api.TargetCustom) { c.Install.StepTimeout = api.Duration(time.Millisecond) },
		"a parameter":  func(c *api.TargetCustom) { c.Install.Params = map[string]string{"A": "b"} },
		"a bomb": func(c *api.TargetCustom) {
			c.Coding = &api.Coding{Method: api.CodingZstd, Length: 1 << 36, SHA256: sum}
		},
		"a delta": func(c *api.TargetCustom) {
			c.Coding = &api.Coding{Method: api.CodingDelta, Length: 1, SHA256: sum, From: &api.CodingFrom{Version: "1", Length: 1, SHA256: sum}}
		},
	}
	for _, kind := range api.InstallTypes {
		if kind != api.InstallPatches {
			ways["type "+string(kind)] = func(c *api.TargetCustom) { c.Install.Type = kind }
		}
	}
	for name, change := range ways {
		target := confinedSet()
		change(&target.Custom)
		if target.Path = api.TargetPath(target.Custom.Name, target.Custom.Version); name == "a delta" {
			target.Path += "~" + sum
		}
		agent, node := verdicts(t, target)
		require.ErrorIs(t, agent, trust.ErrSignature, name)
		require.ErrorContains(t, agent, "only patch sets", name)
		require.ErrorContains(t, node, "only patch sets", name)
	}
}

// A new field of a target or of a patch set can be a way round the limit. Decide about it, then list it here.
func TestEveryFieldOfAPatchSetIsConsidered(t *testing.T) {
	for want, value := range map[string]any{
		"Name Version FileName InfoHash PieceLength Install Coding For ApprovedFor Compact":                                                                         api.TargetCustom{},
		"Frozen Indexes Packages Removals RemoveUnused RebootForServices Closed Skipped Policy Base CatchUp Passes PassesIfExcluded Excepted Except TooNew Upgrade": api.PatchSet{},
		"Content Signature Lists Releases":   api.FrozenIndex{},
		"Name Arch Version Security Content": api.PatchPackage{},
		"From To Plans":                      api.ReleaseUpgrade{}, // agents refuse it in a confined install
		"SHA256 Size Origins":                api.Content{},
	} {
		var names []string
		for field := range reflect.TypeOf(value).Fields() {
			names = append(names, field.Name)
		}
		require.Equal(t, want, strings.Join(names, " "))
	}
}
