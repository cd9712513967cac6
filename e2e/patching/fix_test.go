//go:build linux

package patching

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestFixBetweenPatchDays has a policy whose file is on another computer, and whose monthly set still waits for the
// window of the till. TestOneCommandFixesOpenSSL in e2e/manual has the real services and packages.
func TestFixBetweenPatchDays(t *testing.T) {
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	canary := harness.NewPrivateSystem(m, nil, "/", "canary", "--swarm-listen", "127.0.0.1:0")
	till := harness.NewPrivateSystem(m, nil, "/", "till", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, canary)
	library := harness.Deb{Name: "libtls", Source: "tls"}
	s.Release("1.0", library, harness.Deb{Name: "tool"})
	for _, r := range []*harness.PrivateRoot{canary, till} {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install libtls tool")
	}
	m.Run("agents", "label", "canary", "ring=canary")
	m.Run("settings", "set", "--agent", "till", "maintenance.windows="+time.Now().AddDate(0, 0, 3).Weekday().String()+" 02:00-05:00 UTC")
	s.Release("2.0", harness.Deb{Name: "tool"})
	m.Run("patches", "scan", "--urgent")
	const rules = "when: daily 02:00-05:00 UTC\nscan: false\nreboot: never\ncheck-within: 47s\nrehearse-within: 0s\ncheck: tcp:"
	require.NoError(t, os.WriteFile(m.Path("monthly.yaml"), []byte(rules+s.Host), 0o600))
	m.Run("patches", "run", "-f", m.Path("monthly.yaml"), "--keys", m.DelegatePatchSets("timer", "*-monthly"))
	m.Eventually("the canary has the monthly set", func() bool { return version(canary, "tool") == "2.0" })

	t.Log("an answer without a machine says how old it is")
	library.Files = map[string]string{"usr/share/doc/libtls/changelog.Debian": "tls (2.0) stable; urgency=high\n\n  * Fix CVE-2027-1001.\n\n"}
	s.Release("2.0", library)
	require.Regexp(t, `(?s)The oldest scan was .* ago.*next: .*redflag patches scan`, m.Sh("redflag patches --cve CVE-2027-1001"))

	t.Log("only an admin may lift the windows")
	m.Run("operator", "create", "olga", "--role", "operator", "--out", m.Path("olga.json"))
	_, refusal, err := m.Try("patches", "fix", "CVE-2027-1001", "--now", "--yes", "--credential", m.Path("olga.json"))
	require.Error(t, err)
	require.Contains(t, refusal, "--now needs the role admin")

	t.Log("a dry run succeeds, and the exceptions of a policy name no culprit")
	require.NoError(t, os.WriteFile(m.Path("careful.yaml"), []byte(rules+s.Host+"\nexcept: tool"), 0o600))
	planned := m.Run("patches", "fix", "CVE-2027-1001", "--dry-run", "--json", "--file", m.Path("careful.yaml"))
	require.Regexp(t, `(?s)"fixed": ?false.*"left_out": ?\[\s*"tool`, planned)
	require.NotContains(t, planned, `"excepted"`)

	t.Log("the fix takes the rules of the signed set, and waits for the till's window")
	first := startFix(m, "first", "CVE-2027-1001")
	m.Eventually("the canary has the fix", func() bool { return version(canary, "libtls") == "2.0" })
	m.Eventually("the command names the window", func() bool { return strings.Contains(first.printed(), "is closed; not before") })
	require.NoError(t, first.Process.Signal(os.Interrupt))
	require.Error(t, first.Wait())
	require.Regexp(t, `(?s)rules of the signed set \S+-monthly.*order: first label:ring=canary.*checks: services, tcp:.*reboot: never.*wave 2, 1 machine: not before .*repeat the command`, first.printed())
	require.Equal(t, "1.0", version(till, "libtls"))

	t.Log("with --now it goes on with the same set, but not while the till is held")
	till.Must("redflag agent hold --for 1h --reason stocktaking")
	second := startFix(m, "second", "CVE-2027-1001", "--now", "--json")
	m.Eventually("the till waits for its hold", func() bool { return strings.Contains(second.printed(), "stocktaking") })
	require.Equal(t, "1.0", version(till, "libtls"))
	till.Must("redflag agent hold --release")
	require.NoError(t, second.Wait(), second.printed())
	require.Equal(t, "2.0", version(till, "libtls"))
	require.Equal(t, "1.0", version(till, "tool"), "the monthly set still waits for the window")

	var report struct {
		Fixed bool
		Steps []struct {
			Install api.Install
			Rollout api.CreateRolloutRequest
			Draft   any
		}
	}
	require.NoError(t, json.Unmarshal(harness.Must(os.ReadFile(m.Path("second.out"))), &report))
	require.True(t, report.Fixed)
	require.Nil(t, report.Steps[0].Draft, "nothing is signed twice")
	require.Equal(t, api.Duration(47*time.Second), report.Steps[0].Install.CheckWithin)

	require.Contains(t, second.printed(), "do not abort it")

	t.Log("nothing is left to do, also by the name of the source")
	require.Regexp(t, `(?s)None of 2 machines is missing an update for CVE-2027-1001, tls.*The oldest scan was`, m.Run("patches", "fix", "CVE-2027-1001", "tls"))
	_, refusal, err = m.Try("patches", "fix", "libtsl")
	require.Error(t, err)
	require.Contains(t, refusal, "no machine has a package")
}

// TestFixThatFails has machines without a policy, one of which is off, and a fix that does not install.
func TestFixThatFails(t *testing.T) {
	tier.Release(t, "repeats another with a bad package")
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	canary := harness.NewPrivateSystem(m, nil, "/", "canary", "--swarm-listen", "127.0.0.1:0")
	till := harness.NewPrivateSystem(m, nil, "/", "till", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, canary)
	s.Release("1.0", harness.Deb{Name: "libtls"})
	for _, r := range []*harness.PrivateRoot{canary, till} {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install libtls")
	}
	m.Run("agents", "label", "canary", "ring=canary")
	m.Run("patches", "scan")
	m.Agent("laptop", "eu", m.First).Kill()
	fails := func(want string, flags ...string) {
		t.Helper()
		out, progress, err := m.Try(append([]string{"patches", "fix", "libtls"}, flags...)...)
		t.Log(progress, out)
		require.Error(t, err)
		require.Regexp(t, "(?s)"+want, progress+out)
	}
	fails("not complete: unknown on laptop")

	s.Release("2.0", harness.Deb{Name: "libtls", Postinst: "exit 1"})
	fails("the default rules.*no policy was found.*nothing was signed")
	fails("halted.*not complete: missing on canary, till; unknown on laptop", "--yes")
	fails("Continuing with the rollout.*halted", "--yes", "--now")
	fails("the fix is blocked: libtls 2.0", "--yes", "--to", "agent:till")
	require.Equal(t, "1.0", version(till, "libtls"))
}

// TestFixWaitsForTheCanariesOfAnotherPolicy has a policy for the canary, and one that takes its updates from there.
func TestFixWaitsForTheCanariesOfAnotherPolicy(t *testing.T) {
	tier.Release(t, "repeats another with two policies")
	t.Parallel()
	harness.NeedPrivateRoots(t)
	m := harness.NewMesh(t)
	m.Found()
	canary := harness.NewPrivateSystem(m, nil, "/", "canary", "--swarm-listen", "127.0.0.1:0")
	till := harness.NewPrivateSystem(m, nil, "/", "till", "--swarm-listen", "127.0.0.1:0")
	s := harness.NewPatchSource(t, canary)
	s.Release("1.0", harness.Deb{Name: "libtls"})
	for _, r := range []*harness.PrivateRoot{canary, till} {
		s.Use(r)
		r.Must("apt-get -q update && apt-get -qy install libtls")
	}
	fix := []string{"patches", "fix", "libtls", "--yes"}
	for name, machines := range map[string]string{"canaries": "to: agent:canary\nsoak: 5s", "tills": "to: agent:till\nfrom: agent:canary"} {
		require.NoError(t, os.WriteFile(m.Path(name+".yaml"), []byte("when: daily 02:00-05:00 UTC\nreboot: never\nrehearse-within: 0s\n"+machines), 0o600))
		fix = append(fix, "--file", m.Path(name+".yaml"))
	}
	s.Release("2.0", harness.Deb{Name: "libtls"})
	_, progress, err := m.Try(fix...)
	require.NoError(t, err, progress)
	require.Contains(t, progress, "waits for the soak")
	require.Equal(t, "2.0", version(till, "libtls"))

	s.Release("3.0", harness.Deb{Name: "libtls", Postinst: "exit 1"})
	for range 2 {
		_, progress, err := m.Try(fix...)
		require.Error(t, err)
		require.Regexp(t, "nothing is done on till|the fix is blocked", progress)
		require.NotContains(t, m.Run("commands", "--agent", "till", "--state", "failed"), "install")
	}
}

// runningFix is a "patches fix" in the background.
type runningFix struct {
	*exec.Cmd

	progress string // the file with its standard error
}

// startFix starts a fix whose standard output goes to NAME.out.
func startFix(m *harness.Mesh, name string, args ...string) runningFix {
	m.T.Helper()
	f := runningFix{exec.CommandContext(m.T.Context(), m.Bin, append([]string{"patches", "fix", "--yes"}, args...)...), m.Path(name + ".err")}
	f.Env = append(os.Environ(), "REDFLAG_CREDENTIAL="+m.Path("n1", "operator.json"), "REDFLAG_KEYS="+m.Path("keys"), "XDG_CACHE_HOME="+m.Path("cache"))
	out, progress := harness.Must(os.Create(m.Path(name+".out"))), harness.Must(os.Create(f.progress))
	defer out.Close()
	defer progress.Close()
	f.Stdout = out
	f.Stderr = progress
	require.NoError(m.T, f.Start())
	m.T.Cleanup(func() { m.T.Logf("the %s fix:\n%s", name, f.printed()) })
	return f
}

func (f runningFix) printed() string { return string(harness.Must(os.ReadFile(f.progress))) }
