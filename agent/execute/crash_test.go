//go:build linux

package execute

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/install/installtest"
	"redflag/agent/journal"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/testing/tier"
	"redflag/trust/trusttest"
)

// Environment of the child process: the directory, installer and step of its test.
const (
	envCrashBox  = "REDFLAG_CRASH_BOX"
	envCrashKind = "REDFLAG_CRASH_KIND"
	envCrashStep = "REDFLAG_CRASH_STEP"
)

// subject is one installer in the crash matrix.
type subject struct {
	kind    api.InstallType
	payload func(tb testing.TB, version string) []byte
	prepare func(b installtest.Box, tb testing.TB)
	// probe returns the version that is on the machine.
	probe func(b installtest.Box, tb testing.TB) string
}

func installedFile(name string) func(installtest.Box, testing.TB) string {
	return content("artifacts", "app", "current", name)
}

func content(path ...string) func(installtest.Box, testing.TB) string {
	return func(b installtest.Box, tb testing.TB) string { //nolint:thelper // of the form of Box's methods
		tb.Helper()
		got, err := os.ReadFile(b.Path(path...))
		require.NoError(tb, err)
		return string(got)
	}
}

func plain(_ testing.TB, version string) []byte { return []byte(version) }

var subjects = []subject{
	{kind: api.InstallFile, payload: plain, probe: installedFile("app.bin")},
	{kind: api.InstallArchive, payload: func(tb testing.TB, v string) []byte {
		tb.Helper()
		return installtest.Bundle(tb, map[string]string{"lib/version": v, "bin/app": "run " + v})
	}, probe: installedFile("lib/version")},
	{kind: api.InstallExec, payload: installtest.Scripts, probe: content("live")},
	{kind: api.InstallModule, payload: plain, probe: content("live"), prepare: func(b installtest.Box, tb testing.TB) { //nolint:thelper // of the form of Box's methods
		tb.Helper()
		b.Module(tb, "files", installtest.FilesModule)
	}},
	{kind: api.InstallDeb, payload: installtest.Deb, prepare: installtest.Box.NeedDpkg, probe: installtest.Box.DpkgVersion},
	{kind: api.InstallPatches, payload: func(tb testing.TB, v string) []byte {
		tb.Helper()
		return installtest.PatchSet(tb, map[string]string{"redflag-probe": v})
	}, probe: installtest.Box.DpkgVersion, prepare: func(b installtest.Box, tb testing.TB) { //nolint:thelper // of the form of Box's methods
		tb.Helper()
		b.NeedDpkg(tb)
		for _, v := range []string{"0.9", "1.0", "2.0"} {
			b.Offer(tb, "redflag-probe", v, installtest.Deb(tb, v))
		}
		b.Dpkg(tb, "--install", b.Path("pool", "redflag-probe_0.9.deb"))
	}},
	{kind: api.InstallSelf, payload: plain, probe: installedFile("app.bin"), prepare: func(b installtest.Box, tb testing.TB) { //nolint:thelper // of the form of Box's methods
		tb.Helper()
		require.NoError(tb, os.WriteFile(b.Path("base"), []byte("0.9"), 0o755))
	}},
}

// crashes records, for each step at which the agent was killed, which version the machine
// had afterwards: with a healthy new version, and with one that fails its health checks.
type crashes struct {
	order []string
	ends  map[string]*[2]string
}

func (c *crashes) add(step string, well bool, end string) {
	if c.ends[step] == nil {
		c.order = append(c.order, step)
		c.ends[step] = &[2]string{"-", "-"}
	}
	column := 1
	if well {
		column = 0
	}
	c.ends[step][column] = end
}

// TestCrashMatrix kills an agent with SIGKILL at the durable steps of every installer
// and starts it again, both with a healthy new version and with one that fails its health
// checks. Afterwards the machine has exactly one version, and the report says which.
func TestCrashMatrix(t *testing.T) {
	found := make([]crashes, len(subjects))
	t.Run("kill", func(t *testing.T) {
		for i, s := range subjects {
			found[i].ends = map[string]*[2]string{}
			t.Run(string(s.kind), func(t *testing.T) {
				t.Parallel()
				if s.kind != api.InstallFile && s.kind != api.InstallExec { // the file installer can repeat its steps, exec cannot
					tier.CI(t, "kills an agent ten times for each installer")
				}
				for _, well := range []bool{true, false} {
					s.matrix(t, well, &found[i])
				}
			})
		}
	})
	printCrashes(t, found)
}

// killsAt reports whether the matrix kills an agent at a step. The long form kills at every step.
// The short form kills where the work of a stage is done but not journalled yet, and
// before the machine changes. With an unhealthy version it begins at the rollback.
// TestStoreCrashMatrix covers the steps of the store.
func killsAt(step string, well, reverting bool) bool {
	short := (well || reverting) && (strings.HasPrefix(step, "before ") || step == string(install.StageApplying)+" journalled")
	return tier.Size(short, short, true)
}

func printCrashes(t *testing.T, found []crashes) {
	t.Helper()
	table, kills := &strings.Builder{}, 0
	fmt.Fprintf(table, "\nThe version that runs after kill -9 and a restart, by whether the new one is well:\n\n%-8s %-42s %-6s %s\n", "TYPE", "KILLED AT", "WELL", "UNWELL")
	for i, s := range subjects {
		for _, step := range found[i].order {
			ends := found[i].ends[step]
			fmt.Fprintf(table, "%-8s %-42s %-6s %s\n", s.kind, step, ends[0], ends[1])
			for _, end := range ends {
				if end != "-" {
					kills++
				}
			}
		}
	}
	fmt.Fprintf(table, "\n%d kills, none of them left a machine between two versions\n", kills)
	t.Log(table.String())
}

func (s subject) matrix(t *testing.T, well bool, found *crashes) {
	t.Helper()
	origin := installtest.Box{Dir: filepath.Join(t.TempDir(), "origin")}
	require.NoError(t, os.Mkdir(origin.Dir, 0o700))
	if s.prepare != nil {
		s.prepare(origin, t)
	}
	for _, v := range []string{"1.0", "2.0"} {
		require.NoError(t, os.WriteFile(origin.Path("payload-"+v), s.payload(t, v), 0o600))
	}
	s.order(t, origin, "1.0")
	require.Equal(t, api.StateSucceeded, s.attemptUntilDone(t, origin, true, nil).State)
	require.Equal(t, "1.0", s.probe(origin, t))
	s.order(t, origin, "2.0")

	kills := 0
	for n := 1; ; n++ {
		b := installtest.Box{Dir: filepath.Join(t.TempDir(), "box")}
		output, err := exec.Command("cp", "-a", origin.Dir, b.Dir).CombinedOutput()
		require.NoError(t, err, string(output))
		step, killed := s.killed(t, b, well, n)
		if !killed {
			break
		}
		kills++
		report := s.attemptUntilDone(t, b, well, nil)
		end, ok := map[string]string{"1.0": "old", "2.0": "new"}[s.probe(b, t)]
		require.True(t, ok, "killed at %q the machine is between: %s", step, s.probe(b, t))
		require.Equal(t, end == "new", report.State == api.StateSucceeded, "killed at %q the machine is on the %s version, the report says %s", step, end, report.State)
		require.True(t, well || report.State == api.StateRolledBack, "killed at %q the report says %s: %v", step, report.State, report.Failure)
		require.True(t, well || end == "old", "killed at %q a version that is not well stays", step)
		found.add(step, well, end)
		require.NoError(t, os.RemoveAll(b.Dir))
	}
	require.Greater(t, kills, tier.Size(2, 2, 8))
}

// order adds the command to install a version to the journal.
func (s subject) order(t *testing.T, b installtest.Box, version string) {
	t.Helper()
	j := testJournal(t, b.Path("journal.db"))
	accept(t, j, api.Command{ID: "r-" + version + ":a", Kind: api.KindInstall, Artifact: "app", Version: version})
	require.NoError(t, j.Close())
}

// shelf signs and stores both versions.
func (s subject) shelf(t *testing.T, b installtest.Box, well bool) *shelf {
	t.Helper()
	shelf := newShelf()
	for _, v := range []string{"1.0", "2.0"} {
		payload, err := os.ReadFile(b.Path("payload-" + v))
		require.NoError(t, err)
		target := trusttest.Target("app", v, "app.bin", payload, "info of "+v, 1<<18)
		how := &api.Install{Type: s.kind, UnpackedSize: 1 << 20, UnpackedFiles: 100}
		if s.kind == api.InstallModule {
			how.Module, how.UnpackedFiles, how.UnpackedSize = "files", 0, 0
		}
		if v == "2.0" && !well {
			how.Checks = []api.HealthCheck{{Kind: api.CheckCommand, Target: "exit 1"}}
			how.CheckWithin = api.Duration(1)
		}
		target.Custom.Install = how
		shelf.signed[target.Path], shelf.content[target.Custom.InfoHash] = target, payload
	}
	return shelf
}

// attemptUntilDone runs the agent on its journal, restarting as often as it asks for, and returns the
// report of the last command.
func (s subject) attemptUntilDone(t *testing.T, b installtest.Box, well bool, step func(string) error) api.Report {
	t.Helper()
	shelf := s.shelf(t, b, well)
	for {
		report, err := s.start(t, b, shelf, step)
		if !errors.Is(err, install.ErrRestart) {
			require.NoError(t, err)
			return report
		}
	}
}

func (s subject) start(t *testing.T, b installtest.Box, shelf *shelf, step func(string) error) (api.Report, error) {
	t.Helper()
	j := testJournal(t, b.Path("journal.db"))
	defer func() { require.NoError(t, j.Close()) }()
	e := boxExecutor(t, b, j, shelf)
	e.engine.OnStep(step)
	for en := next(t, j); en != nil; en = next(t, j) {
		if err := e.carryOut(t.Context(), en); err != nil {
			return api.Report{}, err
		}
	}
	reports := outbox(t, j)
	return reports[len(reports)-1], nil
}

// boxExecutor returns the executor of an agent that starts now.
func boxExecutor(t *testing.T, b installtest.Box, j *journal.Journal, shelf *shelf) *Executor {
	t.Helper()
	store, err := versions.Open(b.Path("artifacts"))
	require.NoError(t, err)
	exe := b.Path("base")
	if next, err := install.UpdatedBinary(store.Dir, exe); err == nil && next != "" {
		exe = next
	}
	e := testExecutor(j, store, shelf, install.Host{
		DeviceType: "test-device", ModulesDir: b.Path("modules"), Executable: exe, Dpkg: b.DpkgArgs(), Machine: poolMachine(b), RevertPause: 1,
		Prove:  func(context.Context, string) error { return nil },
		Polled: func(context.Context) error { return nil },
	})
	e.system = packages.With(&system.System{Root: b.Dir}) // a scan of the real machine takes seconds
	return e
}

// killed runs the test in a child process. It reports whether that process was killed at
// its nth step, and the step's name.
func (s subject) killed(t *testing.T, b installtest.Box, well bool, n int) (step string, killed bool) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestCrashChild$", "-test.v=false")
	kind := string(s.kind)
	if !well {
		kind += "/unwell"
	}
	cmd.Env = append(os.Environ(), envCrashBox+"="+b.Dir, envCrashKind+"="+kind, envCrashStep+"="+strconv.Itoa(n))
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		if ws, ok := exit.Sys().(syscall.WaitStatus); ok && ws.Signaled() && ws.Signal() == syscall.SIGKILL {
			return strings.TrimSpace(string(out)), true
		}
	}
	require.NoError(t, err, string(out))
	return "", false
}

// TestCrashChild is the process that TestCrashMatrix kills.
func TestCrashChild(t *testing.T) {
	b := installtest.Box{Dir: os.Getenv(envCrashBox)}
	if b.Dir == "" {
		return // only the crash matrix sets it
	}
	last, err := strconv.Atoi(os.Getenv(envCrashStep))
	require.NoError(t, err)
	kind, _, unhealthy := strings.Cut(os.Getenv(envCrashKind), "/")
	seen := map[string]int{}
	n := 0
	for _, s := range subjects {
		if string(s.kind) != kind {
			continue
		}
		s.attemptUntilDone(t, b, !unhealthy, func(step string) error {
			seen[step]++
			if !killsAt(step, !unhealthy, seen["before "+string(install.StageReverting)+" is journalled"] > 0) {
				return nil
			}
			if n++; n == last {
				if seen[step] > 1 {
					step = fmt.Sprintf("%s (%d)", step, seen[step])
				}
				fmt.Println(step)
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
				select {} // the signal is on its way
			}
			return nil
		})
	}
}
