package daemon

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/internal/distro/excluded"
)

// leaving returns a machine with apt, whose automatic updates RedFlag has switched off.
func leaving(t *testing.T, lastPoll string) (patching, *strings.Builder) {
	t.Helper()
	s, out := &system.System{Root: t.TempDir()}, &strings.Builder{}
	layOut(t, s, "usr/bin/apt-get", "")
	layOut(t, s, aptOffFile, aptOff)
	layOut(t, s, "data/last-poll.json", lastPoll)
	return patching{out: out, machine: packages.Of(s), dataDir: s.Path("data")}, out
}

func heldOn(t *testing.T, p patching) excluded.Packages {
	t.Helper()
	held, err := p.machine.Manager().Holds()
	require.NoError(t, err)
	return held
}

func TestExclusionsOutlastTheAgent(t *testing.T) {
	p, out := leaving(t, `{"settings":{"values":{"patches.excluded":"driver linux-* over shop=2 redflag no/name",
		"patches.excluded_until":"over@2001-01-01T00:00:00Z shop=2@2999-01-01T00:00:00Z"}}}`)
	layOut(t, p.machine.System, "data/artifacts/patches/excepted/weekly", `["docker*", "two\nlines"]`)
	want := excluded.Packages{"docker*", "driver", "linux-*", "shop=2"}
	require.NoError(t, p.giveBack(t.Context()))
	require.Equal(t, want, heldOn(t, p))
	require.NoFileExists(t, p.machine.Path(aptOffFile))
	require.Contains(t, out.String(), "docker* (left out by the policy weekly)")
	require.Contains(t, out.String(), "shop=2 (excluded until 2999-01-01")

	stranger := p
	stranger.dataDir = t.TempDir()
	require.NoError(t, stranger.giveBack(t.Context()), "agent uninstall deletes the data, and then removes the package")
	require.NoError(t, stranger.takeOver(t.Context(), true))
	require.Equal(t, want, heldOn(t, p), "a new identity may have other exclusions")

	require.NoError(t, p.takeOver(t.Context(), true))
	require.Empty(t, matching(p.machine.System, "etc/apt/preferences.d/*"))
	require.FileExists(t, p.machine.Path(aptOffFile))
}

func TestUpdatesStayOffIfTheExclusionsAreUnknown(t *testing.T) {
	p, _ := leaving(t, "damaged")
	require.ErrorContains(t, p.giveBack(t.Context()), "to go on without the exclusions, delete")
	require.FileExists(t, p.machine.Path(aptOffFile))
}
