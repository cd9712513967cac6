package execute

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/contact"
	"redflag/agent/install"
	"redflag/agent/install/installtest"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/wire/failures"
)

// shop is a machine on which version 2.0 passes its health check until the file "ill" exists.
type shop struct {
	installtest.Box
	subject
	*Executor
	t      *testing.T
	signed *shelf
	orders int
}

// ownTypes are the types of payload that can be undone, and can be installed here.
var ownTypes = []api.InstallType{api.InstallFile, api.InstallArchive, api.InstallExec, api.InstallModule, api.InstallDeb, api.InstallSelf}

// eachShop runs a test for some types of payload, on a machine that has nothing installed.
func eachShop(t *testing.T, kinds []api.InstallType, test func(t *testing.T, m *shop)) {
	t.Helper()
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) { test(t, newShop(t, subjectOf(kind))) })
	}
}

func newShop(t *testing.T, s subject) *shop {
	t.Helper()
	m := &shop{Box: installtest.Box{Dir: t.TempDir()}, subject: s, t: t}
	if s.prepare != nil {
		s.prepare(m.Box, t)
	}
	for _, v := range []string{"1.0", "2.0"} {
		m.Write(t, "payload-"+v, string(s.payload(t, v)))
	}
	m.signed = s.shelf(t, m.Box, true)
	m.how().Checks = []api.HealthCheck{{Kind: api.CheckCommand, Target: "test ! -e " + m.Path("ill")}}
	m.how().CheckWithin = api.Duration(time.Second)
	m.boot()
	return m
}

// how returns the signed instructions of version 2.0.
func (m *shop) how() *api.Install { return m.signed.signed["app/2.0"].Custom.Install }

func (m *shop) boot() {
	m.t.Helper()
	if m.Executor != nil {
		require.NoError(m.t, m.journal.Close())
	}
	m.Executor = boxExecutor(m.t, m.Box, testJournal(m.t, m.Path("journal.db")), m.signed)
	if m.kind != api.InstallPatches {
		m.engine.Host.Machine = m.system
	}
}

func (m *shop) work() {
	m.t.Helper()
	for en := next(m.t, m.journal); en != nil; en = next(m.t, m.journal) {
		if err := m.carryOut(m.t.Context(), en); errors.Is(err, install.ErrRestart) {
			m.boot()
		} else {
			require.NoError(m.t, err)
		}
	}
}

func (m *shop) do(kind api.Kind, version string) api.Report {
	m.t.Helper()
	m.orders++
	id := fmt.Sprintf("r%d:a", m.orders)
	accept(m.t, m.journal, api.Command{ID: id, Kind: kind, Artifact: "app", Version: version, Soaks: true})
	m.work()
	en, err := m.journal.Get(id)
	require.NoError(m.t, err)
	return *en.Final
}

// update installs versions, and returns the soak of the last.
func (m *shop) update(versions ...string) *activeSoak {
	m.t.Helper()
	var r api.Report
	for _, v := range versions {
		r = m.do(api.KindInstall, v)
		require.Equal(m.t, api.StateSucceeded, r.State, r.Failure)
	}
	s := m.watch(r.CommandID)
	require.Equal(m.t, api.SoakReport{CommandID: r.CommandID}, m.look(s))
	return s
}

// watch opens a soak as a node's answer does.
func (m *shop) watch(id string) *activeSoak {
	m.soaks.setWanted([]string{id})
	s := m.openSoak(m.t.Context(), id, time.Time{})
	if s != nil && s.Own != nil {
		s.Own.CheckWithin = 0 // the looks follow each other at once
	}
	return s
}

// look checks the machine as often as a result takes, and returns the report of the next poll.
func (m *shop) look(s *activeSoak) api.SoakReport {
	m.t.Helper()
	for range 3 {
		m.checkSoak(m.t.Context(), s)
	}
	reports := m.Soaks()
	i := slices.IndexFunc(reports, func(r api.SoakReport) bool { return r.CommandID == s.entry.Command.ID })
	require.NotEqual(m.t, -1, i, "the poll has no report")
	return reports[i]
}

func (m *shop) requireNoRepair() {
	m.t.Helper()
	require.Nil(m.t, next(m.t, m.journal))
}

// services gives the machine a systemd with enabled services in these states. A restart makes a service active.
func (m *shop) services(states map[string]string) {
	m.t.Helper()
	require.NoError(m.t, os.MkdirAll(m.Path("run/systemd/system"), 0o700))
	for name, state := range states {
		m.Write(m.t, name+".service", "Id="+name+".service\nWantedBy=multi-user.target\nActiveState="+strings.ReplaceAll(state, " ", "\n")+"\n\n")
	}
	require.NoError(m.t, os.WriteFile(m.Path("systemctl"), []byte("#!/bin/sh\ncd "+m.Dir+`
case "$*" in
*"show --all"*) cat *.service ;;
restart*) sed -i 's/^ActiveState=.*/ActiveState=active/; /^NRestarts/d' "$3" ;;
is-active*) grep -qx ActiveState=active "$3" ;;
esac
`), 0o700))
	m.t.Setenv("PATH", m.Dir+":"+os.Getenv("PATH"))
}

func TestOwnSoftwareUndoesItselfWhenItsCheckFailsInTheSoak(t *testing.T) {
	eachShop(t, ownTypes, func(t *testing.T, m *shop) {
		t.Helper()
		s := m.update("1.0", "2.0")
		m.Write(t, "ill", "")
		r := m.look(s)
		require.True(t, failures.IsRepairing(r.Problem), r.Problem)
		require.False(t, r.Repaired)

		m.boot() // no node asks any more
		m.Unanswered()
		m.work()
		require.Equal(t, "1.0", m.probe(m.Box, t))
		require.Equal(t, []string{r.CommandID}, m.soaks.current())
		r = m.look(m.openSoak(t.Context(), r.CommandID, time.Now()))
		require.Contains(t, r.Problem, "; the machine has undone the update, and ")
		require.True(t, failures.HasRecovered(r.Problem) && r.Repaired, r)

		m.Answered(&api.PollRequest{Soaks: m.Soaks()}, &api.PollResponse{})
		require.Empty(t, m.soaks.current())

		m.boot()
		last, err := m.journal.LastChange()
		require.NoError(t, err)
		m.reportRepairOutcome(last)
		require.Empty(t, m.soaks.current(), "the nodes know the outcome")
	})
}

func TestFirstInstallIsRemovedWhenItFailsItsSoak(t *testing.T) {
	eachShop(t, ownTypes[:5], func(t *testing.T, m *shop) {
		t.Helper()
		s := m.update("2.0")
		m.Write(t, "ill", "")
		m.look(s)
		m.work()
		r := m.look(s)
		cur, err := m.versions.Current("app")
		require.NoError(t, err)
		if m.kind == api.InstallModule || m.kind == api.InstallExec { // the bundle has a commit step
			require.Contains(t, r.Problem, "has not undone the update, because it has no version before")
			require.False(t, r.Repaired)
			return
		}
		require.Nil(t, cur)
		require.True(t, failures.HasRecovered(r.Problem) && r.Repaired, r)
		if m.kind == api.InstallDeb {
			require.Equal(t, "none", m.DpkgVersion(t))
		}
	})
}

func TestUpdateWithoutAWayBackStaysAfterItsSoak(t *testing.T) {
	bundle := subjectOf(api.InstallExec)
	bundle.payload = func(tb testing.TB, v string) []byte {
		tb.Helper()
		return installtest.Bundle(tb, map[string]string{"install": "#!/bin/sh\nprintf " + v + " >$REDFLAG_STATE_DIR/../../../live\n"})
	}
	module := subjectOf(api.InstallModule)
	module.prepare = func(b installtest.Box, tb testing.TB) { //nolint:thelper // of the form of Box's methods
		b.Module(tb, "files", strings.Replace(installtest.FilesModule, `echo "Yes"`, `echo "No"`, 1))
	}
	for why, kind := range map[string]subject{"the bundle has no rollback step": bundle, "the module does not support it": module} {
		m := newShop(t, kind)
		s := m.update("1.0", "2.0")
		m.Write(t, "ill", "")
		m.look(s)
		m.work()
		require.Regexp(t, "the machine has not undone the update.*"+why, m.look(s).Problem)
		require.Equal(t, "2.0", m.probe(m.Box, t))
	}
}

func TestRepairSparesALaterVersionAndARollback(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	m.signed.add("3.0")
	s := m.update("1.0", "2.0")
	accept(t, m.journal, api.Command{ID: "later:a", Kind: api.KindInstall, Artifact: "app", Version: "3.0"})
	m.Write(t, "ill", "")
	m.look(s)
	m.work()
	require.Equal(t, "payload 3.0", m.probe(m.Box, t))
	require.Contains(t, m.look(s).Problem, "because another one has followed it")

	require.NoError(t, os.Remove(m.Path("ill")))
	s = m.watch(m.do(api.KindRollback, "").CommandID)
	m.Write(t, "ill", "")
	require.NotEmpty(t, m.look(s).Problem)
	m.requireNoRepair()
}

func TestOwnSoftwareUndoesItselfOnlyForItsOwnServices(t *testing.T) {
	deb := subjectOf(api.InstallDeb)
	deb.payload = func(tb testing.TB, v string) []byte {
		tb.Helper()
		return installtest.DebWith(tb, v, map[string]string{"lib/systemd/system/till.service": v})
	}
	for name, c := range map[string]struct {
		subject
		restart []string
		states  map[string]string
		undone  bool
	}{
		"a restarted service dies":  {subjectOf(api.InstallFile), []string{"till"}, map[string]string{"till": "failed"}, true},
		"it restarts in a loop":     {subjectOf(api.InstallFile), []string{"till"}, map[string]string{"till": "active NRestarts=2"}, true},
		"a person stops it":         {subjectOf(api.InstallFile), []string{"till"}, map[string]string{"till": "inactive"}, false},
		"a unit of its deb dies":    {deb, nil, map[string]string{"till": "failed"}, true},
		"an unrelated service dies": {deb, nil, map[string]string{"printer": "failed"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newShop(t, c.subject)
			m.how().Restart = c.restart
			well := map[string]string{"till": "active", "printer": "active"}
			m.services(well)
			s := m.update("1.0", "2.0")
			m.services(c.states)
			r := m.look(s)
			require.Contains(t, r.Problem, ".service")
			require.Equal(t, c.undone, failures.IsRepairing(r.Problem), r.Problem)
			m.work()
			require.Equal(t, c.undone, m.probe(m.Box, t) == "1.0")
			r = m.look(s)
			require.Equal(t, c.undone, r.Repaired)
			require.Equal(t, c.undone, strings.Contains(r.Problem, failures.RepairHelped), r.Problem)
			m.services(well)
			require.True(t, m.look(s).Repaired)
		})
	}
}

func TestRollbackLeavesAServiceThatItsScriptHasStopped(t *testing.T) {
	bundle := subjectOf(api.InstallExec)
	bundle.payload = func(tb testing.TB, v string) []byte {
		tb.Helper()
		return installtest.Bundle(tb, map[string]string{"version": v, "install": "#!/bin/sh\nsed -i s/=active/=inactive/ $REDFLAG_STATE_DIR/../../../till.service\n"})
	}
	m := newShop(t, bundle)
	m.how().Restart = []string{"till"}
	m.services(map[string]string{"till": "inactive"})
	m.update("1.0", "2.0")
	require.Equal(t, api.StateSucceeded, m.do(api.KindRollback, "").State)
	require.Contains(t, installtest.Read(t, m.Path("till.service")), "=inactive")
}

func TestRestartedServiceMayEndIfItStartsOnDemand(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	m.how().Restart = []string{"till"}
	m.services(map[string]string{"till": "active SubState=exited TriggeredBy=till.socket"})
	require.Equal(t, api.StateSucceeded, m.do(api.KindInstall, "2.0").State)
}

func TestIrreversibleVersionStays(t *testing.T) {
	eachShop(t, append([]api.InstallType{api.InstallPatches}, ownTypes...), func(t *testing.T, m *shop) {
		t.Helper()
		m.how().Irreversible = true
		m.update("1.0")
		m.Write(t, "ill", "")
		r := m.do(api.KindInstall, "2.0")
		require.Equal(t, api.StateFailed, r.State)
		require.Contains(t, r.Failure.Message, "; "+install.ErrIrreversible.Error())
		require.Equal(t, "2.0", m.probe(m.Box, t))

		r = m.do(api.KindRollback, "")
		require.Equal(t, api.ErrorNoPrevious, r.Failure.Class)
		require.Contains(t, r.Failure.Message, install.PointOfNoReturn)
		require.Equal(t, "2.0", m.probe(m.Box, t))
	})
}

func TestIrreversibleVersionStaysAfterItsSoak(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	m.how().Irreversible = true
	s := m.update("1.0", "2.0")
	m.Write(t, "ill", "")
	require.Contains(t, m.look(s).Problem, install.PointOfNoReturn)
	m.requireNoRepair()
}

// cutLink is a network that works unless version 2.0 is the current one.
type cutLink struct{ m *shop }

func (l cutLink) Reach(context.Context) bool {
	cur, _ := l.m.versions.Current("app")
	return cur == nil || cur.Version != "2.0"
}

func (cutLink) FirstHop() string                         { return "192.0.2.1:7420" }
func (cutLink) Witnesses(context.Context) []string       { return nil }
func (cutLink) ReachesNode(context.Context, string) bool { return false }

func (l cutLink) probe() *contact.Probe {
	return &contact.Probe{
		Nodes: l, Neighbours: l, Dial: func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed },
		Route: func(ctx context.Context, _ netip.AddrPort) contact.Route {
			return contact.Route{Device: "eth0", Open: l.Reach(ctx)}
		},
	}
}

func TestUpdateThatCutsTheLinkIsUndoneUnlessItIsIrreversible(t *testing.T) {
	for irreversible, want := range map[bool]api.State{false: api.StateRolledBack, true: api.StateFailed} {
		eachShop(t, ownTypes[:5], func(t *testing.T, m *shop) {
			t.Helper()
			m.how().ContactWithin = api.Duration(time.Millisecond)
			m.how().Irreversible = irreversible
			m.network = cutLink{m}.probe()
			m.update("1.0")
			r := m.do(api.KindInstall, "2.0")
			require.Contains(t, r.Failure.Message, "its own firewall now drops packets")
			require.Equal(t, want, r.State)
			require.Equal(t, irreversible, m.probe(m.Box, t) == "2.0")
		})
	}
}

func TestFailedCommandIsRepairedOnlyWhenTheMachineWorks(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallDeb))
	m.how().Irreversible = true
	m.services(map[string]string{"printer": "active"})
	m.update("1.0")
	m.Write(t, "ill", "")
	polls := 0
	s := m.watch(m.do(api.KindInstall, "2.0").CommandID)
	m.requestPoll = func() { polls++ }
	requireBroken := func(why string) {
		r := m.look(s)
		require.NotEmpty(t, r.Problem, why)
		require.False(t, r.Repaired, why)
		require.True(t, m.checkSoak(t.Context(), s), "the next look can wait")
	}
	requireBroken("its check fails")

	require.NoError(t, os.Remove(m.Path("ill")))
	m.services(map[string]string{"printer": "failed"})
	requireBroken("a service is down")

	m.services(map[string]string{"printer": "active"})
	m.Write(t, "half.deb", string(installtest.DebNamed(t, "half", "1.0", nil)))
	m.Dpkg(t, "--unpack", m.Path("half.deb"))
	requireBroken("a package is half installed")
	require.Zero(t, polls)

	m.Dpkg(t, "--configure", "--pending")
	require.True(t, m.look(s).Repaired)
	require.Equal(t, 1, polls)
	m.requireNoRepair()
}

func TestUnknownOrUnfinishedCommandIsNotRepaired(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	r := m.look(m.watch("unknown:a"))
	require.NotEmpty(t, r.Problem)
	require.False(t, r.Repaired)

	accept(t, m.journal, api.Command{ID: "late:a", Kind: api.KindInstall, Artifact: "app", Version: "1.0"})
	require.Nil(t, m.watch("late:a"))
	m.work()
	require.Empty(t, m.look(m.watch("late:a")).Problem)
}

func TestSoakGoesOnWhileALaterVersionDownloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0", "2.0")
		id := m.install("1.0").CommandID
		m.shelf.takes["info of 2.0"] = 5 * time.Hour
		m.order(api.KindInstall, "2.0")
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = m.Run(ctx) }()
		go func() { _ = m.RunSoaks(ctx) }()
		time.Sleep(time.Second)
		m.soaks.setWanted([]string{id})
		time.Sleep(time.Minute)
		activity, _ := m.Activity()
		require.Equal(t, api.ActivityDownloading, activity)
		require.Equal(t, []api.SoakReport{{CommandID: id}}, m.Soaks())
		stop()
		synctest.Wait()
	})
}

func TestSoakGoesOnWhileALaterSetWaits(t *testing.T) {
	for state, want := range map[taskState]bool{stateWaiting: false, stateWorking: false, stateRebootWaits: false, stateBeginning: true, stateChanging: true} {
		later := &task{cmd: api.Command{Kind: api.KindInstall, Artifact: api.PatchesArtifact}, payload: api.InstallPatches, state: state}
		require.Equal(t, want, (&Executor{tasks: []*task{later}}).isChanging(api.PatchesArtifact), state)
	}
}

func TestCheckOfAServiceThatAPersonHasStoppedUndoesNothing(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	m.how().Restart = []string{"till"}
	m.services(map[string]string{"till": "active"})
	s := m.update("1.0", "2.0")
	m.services(map[string]string{"till": "inactive"})
	m.Write(t, "ill", "")
	require.Contains(t, m.look(s).Problem, "till.service")
	m.requireNoRepair()
}

func TestSoakEndsWithoutANode(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	m.update("1.0")
	accept(t, m.journal, api.Command{ID: "short:a", Kind: api.KindInstall, Artifact: "app", Version: "2.0", Soaks: true, Terms: &api.Terms{
		Soak: 1, End: time.Now().Add(time.Hour), AloneUntil: time.Now().Add(time.Hour),
	}})
	m.work()
	s := m.watch("short:a")
	m.Unanswered()
	require.False(t, m.waitsForNode(s))
	m.look(s)
	s = m.watch("short:a") // from the journal
	require.True(t, m.waitsForNode(s))

	m.Answered(&api.PollRequest{}, &api.PollResponse{Soak: []string{"short:a"}})
	require.False(t, m.waitsForNode(s))
	m.Write(t, "ill", "")
	require.Contains(t, m.look(s).Problem, errSoakPassed.Error())
	m.requireNoRepair()

	m.Unanswered()
	s.began = s.began.Add(-recoveryTime)
	require.True(t, m.waitsForNode(s))
}

// bundleOf returns a bundle whose steps succeed, except for the install of the version broken.
func bundleOf(broken string, steps ...string) subject {
	bundle := subjectOf(api.InstallExec)
	bundle.payload = func(tb testing.TB, v string) []byte {
		tb.Helper()
		files := map[string]string{"version": v, "install": "#!/bin/sh\ntest $REDFLAG_VERSION != '" + broken + "'\n"}
		for _, step := range steps {
			files[step] = "#!/bin/sh\n"
		}
		return installtest.Bundle(tb, files)
	}
	return bundle
}

func TestFirstBundleStaysAfterItsCommitStep(t *testing.T) {
	for want, steps := range map[string][]string{"commit step may have deleted": {"rollback", "commit"}, failures.RepairRestored: {"rollback"}} {
		m := newShop(t, bundleOf("", steps...))
		s := m.update("2.0")
		m.Write(t, "ill", "")
		m.look(s)
		m.work()
		require.Contains(t, m.look(s).Problem, want)
	}
}

func TestOnlyADownloadedVersionKeepsAFirstInstall(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallFile))
	repair := &task{cmd: api.Command{Kind: api.KindRollback, Artifact: "app"}}
	later := &task{cmd: api.Command{ID: "later:a", Kind: api.KindInstall, Artifact: "app", Version: "3.0"}}
	accept(t, m.journal, later.cmd)
	m.tasks = []*task{later, repair}
	require.False(t, m.hasNextVersion(repair))
	en := next(t, m.journal)
	en.Fetched = &journal.Fetched{}
	require.NoError(t, m.journal.Save(en))
	require.True(t, m.hasNextVersion(repair))
}

func TestIrreversibleVersionIsCurrentAfterItsInstallStepFails(t *testing.T) {
	m := newShop(t, bundleOf("2.0", "rollback"))
	m.how().Irreversible = true
	m.update("1.0")
	for range 2 { // a retry runs the step again
		require.Equal(t, api.StateFailed, m.do(api.KindInstall, "2.0").State)
		cur, err := m.versions.Current("app")
		require.NoError(t, err)
		require.Equal(t, "2.0", cur.Version)
	}
	require.Contains(t, m.do(api.KindRollback, "").Failure.Message, install.PointOfNoReturn)
}

func TestMachineThatSkipsAPointOfNoReturnDoesNotGoBack(t *testing.T) {
	for point, want := range map[string]string{"1.0": "1.0", "1.5": "2.0"} {
		m := newShop(t, subjectOf(api.InstallFile))
		m.how().NoReturnBefore = point
		m.update("1.0")
		m.Write(t, "ill", "")
		m.do(api.KindInstall, "2.0")
		require.Equal(t, want, m.probe(m.Box, t))
		if want == "2.0" {
			require.Contains(t, m.do(api.KindRollback, "").Failure.Message, "cannot go back from 2.0 to 1.0: 1.5 lies between them")
		}
	}
}

func TestUndoneSetIsJudgedWithoutItsChecks(t *testing.T) {
	m := newShop(t, subjectOf(api.InstallPatches))
	s := m.update("1.0", "2.0")
	m.Write(t, "ill", "")
	require.NotEmpty(t, m.look(s).Problem)
	require.False(t, m.look(s).Repaired)
	require.Equal(t, api.StateSucceeded, m.do(api.KindRollback, "").State)
	require.True(t, m.look(s).Repaired)
}
