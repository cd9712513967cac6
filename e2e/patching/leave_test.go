//go:build linux

package patching

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// updater is how a machine with one package manager updates itself, and how its admin removes RedFlag.
type updater struct {
	timer           string // "" for apt, which has a setting instead
	upgrade, remove string
	release         string // releases the hold of driver
}

var updaters = map[string]updater{
	"apt": {"", "apt-get -qy dist-upgrade", "apt-get -qy remove redflag", "sed -i '/RedFlag: driver/,/^$/d' /etc/apt/preferences.d/*"},
	"dnf": {"dnf-automatic-install.timer", "dnf -qy upgrade", "dnf -y remove redflag", "sed -i '/^exclude/s/,driver//' /etc/dnf/dnf.conf"},
	"zypper": {
		"os-update.timer", "zypper -n update", "zypper -n remove redflag",
		"zypper removelock $(zypper locks | awk '/driver/ { print $1 }')",
	},
}

// packageOfRedFlag installs RedFlag's package with the machine's own package manager, and returns the command that does so.
// The rpm has only the scripts: the machine has the rest from its deb.
func packageOfRedFlag(t *testing.T, m managed, manager string) (install string) {
	t.Helper()
	if manager == "apt" {
		m.Write("/root/redflag.deb", string(harness.Must(os.ReadFile(harness.AgentPackage(t, harness.Binary(t), "1.0")))), 0o644)
		return "apt-get -qy install --reinstall /root/redflag.deb"
	}
	s := harness.NewRPMSource(t)
	script := func(name string) string {
		return strings.ReplaceAll(string(harness.Must(os.ReadFile(filepath.Join(harness.Repository, "packaging", name)))), "%", "%%")
	}
	s.Preamble = map[string]string{"redflag": "Provides: /bin/sh\n"} // the machine's rpm knows no other package
	s.Changelog = "%post\n" + script("postinstall.sh") + "%preun\n" + script("preremove.sh")
	s.BuildFile("redflag", "1.0", nil)
	m.Write("/root/redflag.rpm", string(harness.Must(os.ReadFile(s.Dir+"/www"+s.RPM("redflag", "1.0")))), 0o644)
	m.Must("rpm --install /root/redflag.rpm")
	return "rpm --upgrade --replacepkgs /root/redflag.rpm"
}

func TestRemovalGivesUpdatesBackAndHoldsExclusions(t *testing.T) {
	t.Parallel()
	for name, u := range updaters {
		onEachSystem(t, name, func(t *testing.T, system, _ string) {
			t.Helper()
			m := managers[name](t, system)
			install := packageOfRedFlag(t, m, name)
			all := []string{"driver", "elsewhere", "own", "scale-a", "till", "tool"}
			m.publish("1.0", all...)
			m.Must(m.refresh + " && " + m.install + " " + strings.Join(all, " ") + " && " + m.lock + " own")
			upgraded := func() string {
				return m.Must(m.refresh + " >&2 && " + u.upgrade + " >&2 && { " + m.installed + "; } | grep -v -e -1.0 | sort | xargs echo upgraded:")
			}
			isOn := "! test -e /etc/apt/apt.conf.d/99no-unattended"
			if u.timer != "" {
				isOn = "systemctl is-enabled " + u.timer
				m.Write("/etc/systemd/system/"+u.timer, "[Timer]\nOnActiveSec=1d\nUnit=basic.target\n[Install]\nWantedBy=timers.target\n", 0o644)
				m.Must("systemctl enable " + u.timer)
			}
			isOff := "! { " + isOn + "; }"
			m.Must("systemctl enable redflag-agent && redflag agent return --no-auto-updates && " + isOff)

			exclude := func(to string, args ...string) {
				m.Run(append([]string{"patches", "exclude", "--to", to, "--reason", "a test"}, args...)...)
			}
			exclude("label:role=other", "elsewhere")
			exclude("agent:"+m.Agent, "driver", "scale-*")
			exclude("agent:"+m.Agent, map[bool]string{true: "till=3.0", false: "till=3.0-1"}[name == "apt"], "--until", time.Now().AddDate(0, 1, 0).Format(time.DateOnly))
			m.Eventually("the agent knows its exclusions", func() bool { return strings.Contains(m.Read("/var/lib/redflag-agent/last-poll.json"), "till=") })
			m.Must(install + " && " + isOff) // an upgrade of RedFlag changes nothing

			out := m.Must(u.remove + " 2>&1 && " + isOn)
			require.Regexp(t, `(?s)keeps these packages back.*driver.*scale-\*.*till=3.0.* \(excluded until .*To release one`, out)
			m.publish("3.0", all...)
			require.Contains(t, upgraded()+".", "upgraded: elsewhere-3.0 tool-3.0.")
			m.publish("5.0", "till")
			m.Must(u.release)
			require.Contains(t, upgraded()+".", "upgraded: driver-3.0 elsewhere-3.0 till-5.0 tool-3.0.")

			m.Must(install + " && " + isOff + " && systemctl is-enabled redflag-agent")
			require.Contains(t, upgraded()+".", "upgraded: driver-3.0 elsewhere-3.0 scale-a-3.0 till-5.0 tool-3.0.", "only the admin's own hold is left")

			m.Must("systemctl stop redflag-agent; echo damaged >/var/lib/redflag-agent/last-poll.json")
			require.Contains(t, m.Must(u.remove+" 2>&1 && "+isOff), "automatic updates stay off")
		})
	}
}

func TestUninstallHoldsWhatAPolicyLeavesOut(t *testing.T) {
	t.Parallel()
	m := managers["apt"](t, "")
	m.publish("1.0", "docker-ce", "tool")
	m.Must(m.refresh + " && " + m.install + " docker-ce tool")
	m.publish("3.0", "docker-ce", "tool")
	m.Must(m.refresh)
	m.Scan()
	policy := filepath.Join(t.TempDir(), "leaving.yaml")
	rules := "when: daily 00:00-24:00 UTC\nsecurity: false\nscan: false\nreboot: never\nrehearse-within: 0s\nexcept: [docker*]\nto: agent:" + m.Agent
	require.NoError(t, os.WriteFile(policy, []byte(rules), 0o600))
	m.Run("patches", "run", "-f", policy, "--keys", m.DelegatePatchSets("leaving", "*-leaving"))
	m.Eventually("the set is installed", func() bool {
		_, err := m.Sh("test -e /var/lib/redflag-agent/artifacts/patches/excepted/leaving")
		return err == nil
	})
	m.Must("systemctl stop redflag-agent")

	require.Contains(t, m.Must("redflag agent uninstall --yes"), "docker* (left out by the policy leaving)")
	m.Must("! test -e /usr/bin/redflag && apt-get -qy dist-upgrade")
	require.Equal(t, []string{"1.0 install ok installed", "3.0 install ok installed"}, []string{m.Dpkg("docker-ce"), m.Dpkg("tool")})
}
