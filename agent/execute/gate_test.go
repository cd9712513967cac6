//go:build linux

package execute

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/holds"
	"redflag/agent/host/system"
	"redflag/agent/install"
	"redflag/agent/install/installtest"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/trust/trusttest"
)

const envGateBox = "REDFLAG_GATE_BOX"

// till is a machine whose window is closed while it has the file "closed", and that an application can hold.
type till struct {
	installtest.Box
	subject
	t *testing.T
}

// newTill returns a machine with version 1.0 of a payload type. The installers of Windows and of system images
// cannot run here, so for them it has nothing.
func newTill(t *testing.T, kind api.InstallType) *till {
	t.Helper()
	m := &till{installtest.Box{Dir: t.TempDir()}, subjectOf(kind), t}
	require.NoError(t, holds.Of(m.Dir).MakeFolders())
	m.write("boot_id", "one")
	if m.prepare != nil {
		m.prepare(m.Box, t)
	}
	for _, v := range []string{"1.0", "2.0"} {
		m.write("payload-"+v, string(m.payload(t, v)))
	}
	if m.probe != nil {
		m.order(t, m.Box, "1.0")
		require.Equal(t, api.StateSucceeded, m.attemptUntilDone(t, m.Box, true, nil).State)
	}
	return m
}

func subjectOf(kind api.InstallType) subject {
	if i := slices.IndexFunc(subjects, func(s subject) bool { return s.kind == kind }); i >= 0 {
		return subjects[i]
	}
	return subject{kind: kind, payload: plain}
}

func (m *till) write(name, content string) {
	m.t.Helper()
	require.NoError(m.t, os.WriteFile(m.Path(name), []byte(content), 0o700))
}

func (m *till) read(name string) string {
	b, _ := os.ReadFile(m.Path(name))
	return string(b)
}

// state returns all that a command could have changed.
func (m *till) state() string {
	current, _ := os.Readlink(m.Path("artifacts", "app", "current"))
	if m.probe != nil {
		current += " " + m.probe(m.Box, m.t)
	}
	return current + m.read("did")
}

func (m *till) send(cmd api.Command) {
	m.t.Helper()
	j := testJournal(m.t, m.Path("journal.db"))
	cmd.ID = cmp.Or(cmd.ID, "r:a")
	accept(m.t, j, cmd)
	require.NoError(m.t, j.Close())
}

// hold locks a file as an application does.
func (m *till) hold() (release func()) {
	m.write("holds/till.lock", "a sale\n")
	f, err := os.Open(m.Path("holds", "till.lock"))
	require.NoError(m.t, err)
	require.NoError(m.t, syscall.Flock(int(f.Fd()), syscall.LOCK_SH))
	return func() { require.NoError(m.t, errors.Join(syscall.Flock(int(f.Fd()), syscall.LOCK_UN), f.Close())) }
}

// agent starts an agent in a process of its own, kills it once the command waits or has finished, and
// returns which of the two has happened.
func (m *till) agent() string {
	m.t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestGateChild$", "-test.v=false")
	cmd.Env = append(os.Environ(), envGateBox+"="+m.Dir, envCrashKind+"="+string(m.kind))
	out, err := cmd.StdoutPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, cmd.Start())
	line, _ := bufio.NewReader(out).ReadString('\n')
	require.NoError(m.t, cmd.Process.Kill())
	_ = cmd.Wait()
	return strings.TrimSpace(line)
}

// TestGateChild is the agent of a till.
func TestGateChild(t *testing.T) {
	m := &till{installtest.Box{Dir: os.Getenv(envGateBox)}, subjectOf(api.InstallType(os.Getenv(envCrashKind))), t}
	if m.Dir == "" {
		return
	}
	shelf := m.shelf(t, m.Box, true)
	if how := shelf.signed["app/2.0"].Custom.Install; m.read("reboot-policy") != "" {
		how.Reboot = api.RebootAlways
	}
	if script := m.read("run"); script != "" {
		bundle := installtest.Bundle(t, map[string]string{"run": script})
		target := trusttest.Target("tool", "1", "tool.tar", bundle, "tool", 1<<18)
		target.Custom.Install = &api.Install{Type: api.InstallExec, UnpackedSize: 1 << 20, UnpackedFiles: 1}
		shelf.signed[target.Path], shelf.content["tool"] = target, bundle
	}
	j := testJournal(t, m.Path("journal.db"))
	e := testExecutor(j, testStore(t, m.Path("artifacts")), shelf, install.Host{
		ModulesDir: m.Path("modules"), Executable: m.Path("base"), Dpkg: m.DpkgArgs(), Machine: poolMachine(m.Box), RevertPause: 1,
		BootIDFile: m.Path("boot_id"), RebootCommand: []string{"sh", "-c", "echo ' reboot' >>" + m.Path("did")},
		Prove: func(context.Context, string) error { return nil },
	})
	e.system, e.allowReboot = packages.With(&system.System{Root: m.Dir}), m.read("no-reboot") == ""
	e.settings = func() api.Settings {
		return api.Settings{Values: map[api.SettingKey]string{api.SettingAgentScan: "0s", api.SettingWindows: m.read("closed")}}
	}
	rebooted := strings.Count(m.read("did"), "reboot")
	go func() { fmt.Println("ended:", e.Run(t.Context())) }()
	for ; ; time.Sleep(5 * time.Millisecond) {
		en, err := j.Get("r:a")
		require.NoError(t, err)
		switch _, progress := e.Activity(); {
		case len(progress) > 0 && progress[0].Waiting != "" && m.read("await-end") == "":
			fmt.Println(progress[0].Waiting)
		case en.Final != nil:
			fmt.Println("ended:", en.State)
		case strings.Count(m.read("did"), "reboot") > rebooted:
			fmt.Println("ended: the machine goes down")
		}
	}
}

// closedWindow is a window that opens the day after tomorrow.
func closedWindow() string {
	return time.Now().UTC().AddDate(0, 0, 2).Weekday().String() + " 02:00-03:00"
}

const closedByWindow = "the maintenance window of the agent is closed"

// requireWaits requires that the command changes nothing, first in a closed window and then under a hold, and
// goes on afterwards. Each wait is tried by two agents, of which the first is killed.
func (m *till) requireWaits() {
	m.t.Helper()
	before := m.state()
	m.write("closed", closedWindow())
	require.Equal(m.t, []string{closedByWindow, closedByWindow, before}, []string{m.agent(), m.agent(), m.state()})
	release := m.hold()
	m.write("closed", "")
	for range 2 {
		require.Regexp(m.t, `^held by till.lock since .*: a sale$`, m.agent())
	}
	require.Equal(m.t, before, m.state())
	release()
	require.Regexp(m.t, "^ended: ", m.agent())
	if m.probe != nil {
		require.NotEqual(m.t, before, m.state())
	}
}

// TestNoChangeWhileTheGateIsClosed goes through all payload types and all kinds of commands. None changes a machine
// while a window is closed or a hold is held. The only exceptions are the last two cases.
func TestNoChangeWhileTheGateIsClosed(t *testing.T) {
	t.Parallel()
	update := api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"}
	run := func(name string, kind api.InstallType, f func(m *till)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(newTill(t, kind))
		})
	}
	for _, kind := range api.InstallTypes {
		run("install "+string(kind), kind, func(m *till) {
			m.send(update)
			m.requireWaits()
		})
	}
	for _, kind := range api.Kinds {
		switch cmd := (api.Command{Kind: kind}); {
		case kind == api.KindInstall:
		case kind == api.KindUpdateAgent:
			run(string(kind), api.InstallSelf, func(m *till) {
				m.send(api.Command{Kind: kind, Artifact: "app", Version: "2.0"})
				m.requireWaits()
			})
		case kind.ChangesMachine(): // a new kind fails here until it has what it needs to change something
			run(string(kind), api.InstallFile, func(m *till) {
				m.order(m.t, m.Box, "2.0")
				m.attemptUntilDone(m.t, m.Box, true, nil)
				m.write("run", "#!/bin/sh\necho ' ran' >>"+m.Path("did"))
				if cmd.Artifact = "app"; kind == api.KindRunModule {
					cmd.Artifact, cmd.Version = "tool", "1"
				}
				m.send(cmd)
				m.requireWaits()
			})
		default:
			run(string(kind), api.InstallFile, func(m *till) {
				before := m.state()
				m.write("closed", closedWindow())
				defer m.hold()()
				m.send(cmd)
				require.Regexp(m.t, "^ended: ", m.agent(), "it changes nothing, so it need not wait")
				require.Equal(m.t, before, m.state())
			})
		}
	}

	// In the following cases the window closes during the install.
	closes := func(m *till) string { return "echo " + closedWindow() + " >" + m.Path("closed") }
	module := func(m *till, states string) {
		m.Module(m.t, "files", strings.Replace(installtest.FilesModule, "case \"$STATE\" in\n", "case \"$STATE\" in\n"+states+"\n", 1))
		m.send(update)
	}
	for _, restart := range []string{"Yes", "Automatic"} {
		run("restart of a module: "+restart, api.InstallModule, func(m *till) {
			module(m, "NeedsArtifactReboot) "+closes(m)+"; echo "+restart+";; ArtifactReboot) echo ' restarted' >>"+m.Path("did")+";;")
			require.Equal(m.t, closedByWindow, m.agent())
			m.requireWaits()
		})
	}
	run("restart of a patch set", api.InstallPatches, func(m *till) {
		m.Offer(m.t, "redflag-probe", "2.0", installtest.DebWith(m.t, "2.0", map[string]string{"DEBIAN/postinst": "#!/bin/sh\n" + closes(m) + "\n"}))
		m.write("reboot-policy", "always")
		m.send(update)
		require.Equal(m.t, []string{closedByWindow, "2.0"}, []string{m.agent(), m.DpkgVersion(m.t)})
		m.requireWaits()
	})
	run("rollback of a patch set that waits for its restart", api.InstallPatches, func(m *till) {
		m.Offer(m.t, "redflag-probe", "2.0", installtest.DebWith(m.t, "2.0", map[string]string{"DEBIAN/postinst": "#!/bin/sh\n" + closes(m) + "\n"}))
		m.write("reboot-policy", "always")
		m.send(update)
		require.Equal(m.t, closedByWindow, m.agent())
		m.send(api.Command{ID: "back:a", Kind: api.KindRollback, Artifact: "app"})
		m.write("await-end", "yes")
		require.Equal(m.t, "ended: succeeded", m.agent())
		require.Empty(m.t, m.read("did"), "the set has given its restart up")
	})
	run("patch set without the permission to reboot", api.InstallPatches, func(m *till) {
		m.write("reboot-policy", "always")
		m.write("no-reboot", "yes")
		m.send(update)
		require.Equal(m.t, []string{"ended: succeeded", "2.0", ""}, []string{m.agent(), m.DpkgVersion(m.t), m.read("did")})
	})

	run("exception: undoing a failed install", api.InstallModule, func(m *till) {
		before := m.state()
		module(m, "ArtifactCommit) "+closes(m)+"; exit 1;;")
		require.Equal(m.t, []string{"ended: rolled_back", before}, []string{m.agent(), m.state()})
	})
	run("exception: a hold past the rollout's deadline", api.InstallFile, func(m *till) {
		defer m.hold()()
		late := update
		late.Terms = &api.Terms{HoldsEnd: time.Now()}
		m.send(late)
		m.write("closed", closedWindow())
		require.Equal(m.t, closedByWindow, m.agent(), "the deadline is not for windows")
		m.write("closed", "")
		require.Equal(m.t, "ended: succeeded", m.agent())
	})
}

func TestHooks(t *testing.T) {
	t.Parallel()
	m := newTill(t, api.InstallFile)
	for _, name := range []string{"10-drain", "20-backup", "20-backup~"} {
		m.write(filepath.Join("hooks", name), "#!/bin/sh\ncd "+m.Dir+"\n"+
			`echo "${0##*-} $1 $REDFLAG_VERSION $REDFLAG_RESULT $(cat artifacts/app/current/app.bin)" >>calls`+"\n"+
			`test ! -e "${0##*-}-$1" || { echo the disk is busy; exit "$(cat "${0##*-}-$1")"; }`+"\n")
	}
	calls := func() string {
		defer m.write("calls", "")
		return strings.ReplaceAll(m.read("calls"), "\n", "; ")
	}
	m.send(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"})
	m.write("backup-before", "75")
	require.Equal(t, "held by the hook 20-backup: the disk is busy", m.agent())
	require.Contains(t, calls(), "drain before 2.0  1.0; backup before 2.0  1.0; backup after 2.0 later 1.0; drain after 2.0 later 1.0; ")

	require.NoError(t, os.Rename(m.Path("backup-before"), m.Path("drain-after")))
	require.Equal(t, "ended: failed", m.agent(), "the machine is not back in service")
	require.Equal(t, "drain before 2.0  1.0; backup before 2.0  1.0; backup after 2.0 succeeded 2.0; drain after 2.0 succeeded 2.0; ", calls())

	retry := func() string {
		require.NoError(t, os.Remove(m.Path("journal.db"))) // a retry has an ID of its own
		m.send(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"})
		return m.agent()
	}
	require.Equal(t, "ended: failed", retry(), "it has the version, but is still not in service")
	require.NoError(t, os.Rename(m.Path("drain-after"), m.Path("backup-before")))
	require.Equal(t, "held by the hook 20-backup: the disk is busy", retry())
	require.NoError(t, os.Remove(m.Path("backup-before")))
	require.Equal(t, "ended: succeeded", m.agent())
	require.Equal(t, 2, strings.Count(calls(), "drain after 2.0 succeeded"))
	require.Equal(t, "ended: succeeded", retry())
	require.Empty(t, calls(), "there is nothing to change or to make up for")

	m.write("drain-after", "1")
	require.NoError(t, os.Remove(m.Path("journal.db")))
	m.send(api.Command{Kind: api.KindRollback, Artifact: "app", Undoes: "2.0"})
	require.Equal(t, "ended: failed", m.agent())
	require.Contains(t, calls(), "drain after  succeeded 1.0")
	en, err := testJournal(t, m.Path("journal.db")).Get("r:a")
	require.NoError(t, err)
	require.Equal(t, api.ErrorHook, en.Final.Failure.Class, "so that nodes do not install 2.0 again")
}

func TestRetryOfARollbackWhoseHookHasFailed(t *testing.T) {
	t.Parallel()
	m := newTill(t, api.InstallFile)
	next := func(cmd api.Command) string {
		require.NoError(t, os.RemoveAll(m.Path("journal.db")))
		m.send(cmd)
		return m.agent()
	}
	rollback := api.Command{Kind: api.KindRollback, Artifact: "app"}
	require.Equal(t, "ended: succeeded", next(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"}))
	m.write("hooks/drain", "#!/bin/sh\ntest $1 = before\n")
	require.Equal(t, "ended: failed", next(rollback))
	require.Equal(t, "ended: failed", next(rollback))
	m.write("hooks/drain", "#!/bin/sh\n")
	require.Equal(t, "ended: succeeded", next(rollback))
	require.Equal(t, "1.0", m.read("artifacts/app/current/app.bin"))
	require.Equal(t, "ended: failed", next(rollback), "this one is new, and there is no earlier version")
}

func TestHookFailsAfterAChangeWasPutOff(t *testing.T) {
	t.Parallel()
	m := newTill(t, api.InstallFile)
	m.send(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0"})
	m.write("hooks/10-drain", "#!/bin/sh\ntest $1 = before\n")
	m.write("hooks/20-busy", "#!/bin/sh\nexit 75\n")
	require.Equal(t, "ended: failed", m.agent(), "the machine is out of service")
	require.Equal(t, "1.0", m.read("artifacts/app/current/app.bin"))
}

func TestEmptyPlanNeedsNoWindowAndNoTurn(t *testing.T) {
	t.Parallel()
	for _, fetched := range []bool{false, true} {
		m := newTill(t, api.InstallPatches)
		m.write("closed", closedWindow())
		m.write("reboot-policy", "always")
		m.send(api.Command{Kind: api.KindInstall, Artifact: "app", Version: "2.0", Announce: api.AnnounceAsk, Terms: &api.Terms{Turn: true, SkipsEmpty: true}})
		if fetched {
			require.Equal(t, closedByWindow, m.agent())
		}
		m.Dpkg(t, "--install", m.Path("pool", "redflag-probe_2.0.deb"))
		before := m.state()
		require.Equal(t, "ended: succeeded", m.agent())
		require.Equal(t, before, m.state())
		en, err := testJournal(t, m.Path("journal.db")).Get("r:a")
		require.NoError(t, err)
		require.True(t, en.Final.Log.Patches.Unchanged)
		require.True(t, en.Final.Log.Patches.Versions.Had.Has(0))
	}
}
