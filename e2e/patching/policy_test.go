//go:build linux

package patching

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
	"redflag/packaging"
)

// TestPatchDayRunsItself has the real systemd start the shipped units. Only the timer's first minute is shortened.
func TestPatchDayRunsItself(t *testing.T) {
	tier.Release(t, "boots a machine")
	t.Parallel()
	r := boot(t, "")
	s := harness.NewPatchSource(t, r)
	s.Release("1.0", harness.Deb{Name: "web"})
	s.Use(r)
	r.Must("apt-get -q update && apt-get -qy install web")
	r.Write("/etc/apt/apt.conf.d/99no-unattended", `APT::Periodic::Update-Package-Lists "0";`, 0o644)

	for _, name := range []string{packaging.UsersUnit, packaging.PatchesUnit, packaging.PatchesTimer} {
		r.Write("/usr/lib/systemd/system/"+name, harness.Must(packaging.Unit(name, "/usr/bin/redflag")), 0o644)
	}
	r.Write("/etc/systemd/system/"+packaging.PatchesTimer+".d/soon.conf", "[Timer]\nOnActiveSec=1s\nAccuracySec=1s\n", 0o644)
	require.NoError(t, os.CopyFS(r.Path("var/lib/redflag-patches"), os.DirFS(r.DelegatePatchSets("timer", "*-nightly"))))
	r.Run("operator", "create", "timer", "--role", "operator", "--out", r.Path("var/lib/redflag-patches/operator.json"))
	r.Write("/etc/redflag/policies/nightly.yaml", "when: daily 02:00-05:00 UTC\nsecurity: true\nto: agent:"+r.Agent+"\n", 0o644)
	r.Must("chmod 755 /etc/redflag; systemctl daemon-reload && systemctl enable " + packaging.PatchesTimer)

	s.Release("2.0", harness.Deb{Name: "web"})
	r.Must("systemctl start timers.target") // as a boot does
	r.Eventually("the machine has the update", func() bool {
		require.NotEqual(t, "failed", r.Must("systemctl show --value --property ActiveState "+packaging.PatchesUnit), r.Read("var/log/services.log"))
		return r.Dpkg("web") == "2.0 install ok installed"
	})
	r.Eventually("it is compliant", func() bool {
		var list api.PatchList
		r.RunJSON(&list, "patches", "--agent", r.Agent)
		var compliance api.Compliance
		r.RunJSON(&compliance, "compliance", "--select", "agent:"+r.Agent)
		return list.Scanned == 1 && list.Outdated == 0 && compliance.Total.Percent() == 100
	})
	require.Regexp(t, `(?m)^\d{4}-\d\d-\d\d-nightly .* timer$`, r.Run("patches", "sets"))
	r.Must("systemctl start " + packaging.PatchesUnit) // it fails if the run does
}

func TestDryRunNamesWhatThePolicysKeyKeepsBack(t *testing.T) {
	t.Parallel()
	r, s := newDnfSystem(t, "", "shop")
	r.Must("sed -i s/gpgcheck=1/gpgcheck=0/ /etc/yum.repos.d/test.repo")
	s.Publish("2.0", map[string]int{"shop": 1})
	r.Must("dnf -qy makecache")
	r.Scan()
	policy := filepath.Join(t.TempDir(), "unchecked.yaml")
	require.NoError(t, os.WriteFile(policy, []byte("when: daily 00:00-24:00 UTC\nsecurity: false\nto: agent:"+r.Agent+"\n"), 0o644))
	_, warnings, err := r.Try("patches", "run", "-f", policy, "--dry-run")
	require.NoError(t, err, warnings)
	require.Regexp(t, "the policy's key keeps these updates back on "+r.Agent+" .*: shop .*2.0", warnings)
}

// thief returns a function that approves what a machine lacks with a key for patch sets, and returns the name of the set.
func thief(r *harness.PrivateRoot) func() string {
	prefix, sets := newSet(), 0
	role := "thief-" + r.Agent
	keys := r.DelegatePatchSets(role, prefix+".*")
	return func() string {
		sets++
		set := fmt.Sprint(prefix, ".", sets)
		r.Scan()
		r.Approve(set, "--to", "agent:"+r.Agent, "--keys", keys, "--role", role, "--rehearse-within", "0s")
		return set
	}
}

// TestThiefsSourceForApt has sets that freeze an index with the thief's package. An honest node passes them on, because
// it does not know the machines' keys.
func TestThiefsSourceForApt(t *testing.T) {
	t.Parallel()
	onEachSystem(t, "apt", func(t *testing.T, system, set string) {
		t.Helper()
		if system != "" {
			tier.Release(t, "repeats another with a newer apt")
		}
		harness.NeedPrivateRoots(t)
		r := harness.NewPrivateSystem(harness.SharedNode(t), nil, cmp.Or(system, "/"), fmt.Sprint("apt", setsMade.Add(1)), "--swarm-listen", "127.0.0.1:0")
		approve, honest, own := thief(r), harness.NewPatchSource(t, r), harness.NewPatchSource(t, r)
		honest.Release("1.0", harness.Deb{Name: "web"}, harness.Deb{Name: "tool"})
		honest.Use(r)
		r.Must("apt-get -q update && apt-get -qy install web tool")
		honest.Release("2.0", harness.Deb{Name: "tool"})
		own.Release("2.0", harness.Deb{Name: "web", Postinst: "touch /ran"})
		list := "/etc/apt/sources.list.d/own.list"
		r.Write(list, "deb [trusted=yes] http://"+own.Host+" stable main\n", 0o644)
		r.Must("apt-get -q update")
		evil := approve()
		require.Regexp(t, `(?m)^`+evil+` +2 `, r.Run("patches", "sets"), "it has both packages")

		for name, prepare := range map[string]string{
			"a source that the machine lacks":   ":",
			"a key that the machine lacks":      "echo '" + own.Line("/etc/apt/test.gpg") + "' >" + list,
			"a source that it trusts":           "echo 'deb [trusted=yes] http://" + own.Host + " stable main' >" + list,
			"the same as a stanza":              "printf 'Types: deb\nURIs: http://" + own.Host + "\nSuites: stable\nComponents: main\nTrusted: yes\n' >/etc/apt/sources.list.d/own.sources",
			"a machine that needs no signature": "echo 'deb http://" + own.Host + " stable main' >" + list + `; echo 'Acquire::AllowInsecureRepositories "true"; APT::Get { AllowUnauthenticated "true"; force-yes "true"; };' >/etc/apt/apt.conf.d/99own`,
		} {
			if tier.Size(true, true, false) && name != "a source that it trusts" { // a release tries them all
				continue
			}
			r.Must("rm -f /etc/apt/*.d/*own*; " + prepare)
			got := r.RollOut("patches", evil)
			require.Equal(t, []string{"1.0 install ok installed", "2.0 install ok installed"}, []string{r.Dpkg("web"), r.Dpkg("tool")}, "%s: %+v %+v", name, got, got.Failure)
			require.NoFileExists(t, r.Path("/ran"), name)
			rollBackPatches(r) // so that the next try is a whole install again
			require.Equal(t, "1.0 install ok installed", r.Dpkg("tool"), name)
		}

		t.Log("the targets key can approve the same")
		r.Must("rm -f /etc/apt/*.d/*own*; echo 'deb [trusted=yes] http://" + own.Host + " stable main' >" + list + "; apt-get -q update")
		r.Scan()
		r.Approve(set, "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
		r.Succeeds("patches", set)
		require.FileExists(t, r.Path("/ran"))
	})
}

// TestThiefsKeyForRPM has machines that check no signature, and a repository that offers the thief's key, or has no signed index.
func TestThiefsKeyForRPM(t *testing.T) {
	t.Parallel()
	for manager, refresh := range map[string]string{"dnf": "dnf -qy makecache", "zypper": "zypper -n refresh"} {
		onEachSystem(t, manager, func(t *testing.T, system, set string) {
			t.Helper()
			r, s := newDnfSystem(t, system, "shop", "tool")
			if manager == "zypper" {
				r.Must("rm /usr/bin/dnf; echo gpgcheck=0 >>/etc/zypp/repos.d/test.repo")
			}
			r.Must("sed -i s/gpgcheck=1/gpgcheck=0/ /etc/yum.repos.d/test.repo")
			approve := thief(r)
			s.Publish("2.0", map[string]int{"tool": 1})
			r.Must(refresh)
			if got := r.RollOut("patches", approve()); got.State != "succeeded" {
				// The libzypp of Debian testing cannot read what rpm 6 says about a signature, and so accepts no package.
				require.Equal(t, "zypper testing", manager+" "+filepath.Base(system), "%+v", got.Failure)
				require.Equal(t, "shop-1.0 tool-1.0", rpms(r))
				return
			}

			s.NewKey()
			s.Publish("2.0", map[string]int{"shop": 1})
			for _, index := range []string{"gpg --homedir $gpg --batch --armor --export > www/repodata/repomd.xml.key", "rm www/repodata/repomd.xml.*"} {
				s.Sh(index)
				r.Must(refresh)
				got := r.RollOut("patches", approve())
				r.WantState("failed", got)
				require.Equal(t, "shop-1.0 tool-2.0", rpms(r))
				require.Regexp(t, "GPG|PGP|[Ss]ignature|Public key|unknown key", got.Failure.Message)
			}

			t.Log("the targets key can approve the same")
			r.Approve(set, "--to", "agent:"+r.Agent, "--rehearse-within", "0s")
			r.Succeeds("patches", set)
			require.Equal(t, "shop-2.0 tool-2.0", rpms(r))
		})
	}
}
