//go:build linux

package patching

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
)

// obstacles are the ways in which a package manager misses an update. The strings are scripts of the
// machine's administrator.
type obstacles struct {
	// pin and phase keep back the packages shop and kernel. They are empty if the manager has no such thing.
	pin, phase string
	// age makes the machine's lists 90 days old, dead adds a source that does not answer, fix replaces it by
	// one that stays at a release, and remove removes all sources.
	age, dead, fix, remove string
	program                string
	source                 interface{ Sh(script string) }
	listRequests           func() []string // user agents
}

func aptObstacles(s harness.PatchSource) obstacles {
	return obstacles{
		pin:     `printf 'Package: shop\nPin: version 1.0\nPin-Priority: 1001\n' > /etc/apt/preferences.d/shop`,
		phase:   `echo 'APT::Get::Never-Include-Phased-Updates "true";' > /etc/apt/apt.conf.d/99phased`,
		age:     "touch -d '90 days ago' /var/lib/apt/lists/partial",
		dead:    "echo deb http://" + s.Host + "/gone stable main > /etc/apt/sources.list.d/other.list",
		fix:     "echo deb [signed-by=/etc/apt/test.gpg] http://" + s.Host + "/vault stable main > /etc/apt/sources.list.d/other.list",
		remove:  "rm /etc/apt/sources.list /etc/apt/sources.list.d/*",
		program: "apt-get", source: s, listRequests: s.ListRequests,
	}
}

func rpmObstacles(s *harness.RPMSource, program, dir, lists string) obstacles {
	other := func(path string) string {
		return "printf '[other]\\nname=other\\ngpgkey=file:///etc/test.asc\\nbaseurl=http://" + s.Host + path + "\\n' > " + dir + "/other.repo"
	}
	return obstacles{
		age: "touch -d '90 days ago' " + lists, dead: other("/gone/"), fix: other("/vault/"), remove: "rm " + dir + "/*",
		program: program, source: s, listRequests: func() []string { return s.Requests("primary.xml") },
	}
}

func dnfObstacles(s *harness.RPMSource) obstacles {
	o := rpmObstacles(s, "dnf", "/etc/yum.repos.d", "/var/cache/*dnf*/*/repodata/*")
	o.fix = "rm /etc/yum.repos.d/other.repo; mkdir -p /etc/dnf/vars; echo 9.2 > /etc/dnf/vars/releasever; sed -i 's,/mirrors,/mirrors?$releasever,' /etc/yum.repos.d/test.repo; dnf -qy makecache"
	return o
}

func zypperObstacles(s *harness.RPMSource) obstacles {
	return rpmObstacles(s, "zypper", "/etc/zypp/repos.d", "/var/cache/zypp/raw/*/repodata/*")
}

// scan returns the result of a new scan, whether or not that fails.
func (m managed) scan() *api.Inventory {
	m.T.Helper()
	_, _, _ = m.Try("rollout", "create", "--kind", "scan", "--to", "agent:"+m.Agent, "--no-retry", "--watch")
	var shown struct{ Inventory *api.Inventory }
	m.RunJSON(&shown, "agents", "show", m.Agent)
	return shown.Inventory
}

func (m managed) checkKeptBack(t *testing.T) *api.Inventory {
	t.Helper()
	want := map[string]api.KeptCause{"locked": api.KeptHold, "tool": api.KeptNeeds}
	m.publish("4.0", "tool", "kernel")
	if m.pin != "" {
		m.Must(m.pin + "; " + m.phase)
		want["shop"], want["kernel"] = api.KeptPin, api.KeptPhased
	}
	m.Must(m.refresh)
	inv := m.scan()
	require.Empty(t, inv.Blind)
	for name, cause := range want {
		i := slices.IndexFunc(inv.Updates, func(u api.PackageUpdate) bool { return u.Name == name })
		require.GreaterOrEqual(t, i, 0, "%s is not listed in %v", name, inv.Updates)
		require.Equal(t, cause, inv.Updates[i].Kept, name)
	}
	return inv
}

// checkNeedsExcluded requires that a scan tells an update that needs an excluded package from one that does not.
func (m managed) checkNeedsExcluded(t *testing.T) {
	t.Helper()
	m.publish("4.5", "allowed", "later", "rival")
	m.Must(m.refresh)
	m.Run("patches", "exclude", "allow*", "--to", "agent:"+m.Agent, "--reason", "the till needs it")
	waiting := map[string]string{}
	for _, u := range m.scan().Updates {
		if strings.HasPrefix(u.Candidate, "4.5") && u.Name != "allowed" {
			waiting[u.Name] = u.NeedsExcluded
		}
	}
	require.Equal(t, map[string]string{"later": "", "rival": "allow*"}, waiting)
}

func (m managed) checkBlindSpots(t *testing.T) {
	t.Helper()
	before := len(m.listRequests())
	direct := func() int {
		return len(slices.DeleteFunc(m.listRequests(), func(a string) bool { return a == "redflag" }))
	}
	directBefore := direct()
	m.publish("5.0", "later")
	m.Must(m.age)
	inv := m.scan()
	require.Empty(t, inv.Blind, "the agent has refreshed lists of its own")
	require.True(t, slices.ContainsFunc(inv.Updates, func(u api.PackageUpdate) bool { return strings.HasPrefix(u.Candidate, "5.0") }), inv.Updates)
	require.Greater(t, len(m.listRequests()), before)
	require.Equal(t, m.ownLists, direct() > directBefore, "the lists have passed the mesh by")

	m.source.Sh("ln -s . www/vault")
	for _, row := range []struct {
		script string
		cause  api.CaveatCause
		reason string
	}{
		{m.dead, api.CaveatOldLists, "no lists of .*other"},
		{m.fix + "; " + m.refresh, api.CaveatFixed, "other|test"},
		{m.remove, api.CaveatNoSource, "no repository"},
		{"rm /etc/os-release; echo SUPPORT_END=2022-06-30 > /etc/os-release", api.CaveatUnsupported, "2022-06-30"},
		{"rm /usr/bin/" + m.program + "; printf '#!/bin/sh\\necho something new; exit 100\\n' > /usr/bin/" + m.program + "; chmod +x /usr/bin/" + m.program, api.CaveatScanFailed, "."},
	} {
		m.Must(row.script)
		got := m.scan().Caveat()
		require.Equal(t, row.cause, got.Cause, "%s: %s", row.script, got.Reason)
		require.Regexp(t, row.reason, got.Reason)
	}
}
