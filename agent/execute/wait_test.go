package execute

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/holds"
	"redflag/api"
	"redflag/trust"
	"redflag/trust/trusttest"
)

// The tests of this file run on the clock of synctest, which starts on Saturday, 2000-01-01 at midnight UTC.

// runs starts the executor, and returns a function that stops it.
func (m *machine) runs() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	ended, e := make(chan struct{}), m.Executor
	go func() {
		defer close(ended)
		if err := e.Run(ctx); err != nil {
			m.t.Error(err)
		}
	}()
	stop = func() { cancel(); <-ended }
	m.t.Cleanup(stop)
	synctest.Wait()
	return stop
}

// send gives the executor commands, as a poll does.
func (m *machine) send(cmds ...api.Command) {
	m.t.Helper()
	accept(m.t, m.journal, cmds...)
	m.Wake()
	synctest.Wait()
}

// status returns the final state of command n, or its phase and why it waits.
func (m *machine) status(n int) string {
	m.t.Helper()
	synctest.Wait()
	id := command(n).ID
	_, progress := m.Activity()
	if i := slices.IndexFunc(progress, func(p api.Progress) bool { return p.CommandID == id }); i >= 0 {
		if progress[i].Waiting == "" {
			return string(progress[i].Phase)
		}
		return fmt.Sprintf("%s: %s", progress[i].Phase, progress[i].Waiting)
	}
	en, err := m.journal.Get(id)
	require.NoError(m.t, err)
	if en == nil {
		return "dropped"
	}
	return string(en.State)
}

// after lets time pass, and returns the status of command n.
func (m *machine) after(d time.Duration, n int) string {
	m.t.Helper()
	time.Sleep(d)
	return m.status(n)
}

// offer signs a version whose download takes a while, and returns command n, which installs it.
func (m *machine) offer(n int, name, version string, takes time.Duration, terms api.Terms) api.Command {
	content, hash := []byte("payload "+version), "info of "+name+" "+version
	target := trusttest.Target(name, version, "app.bin", content, hash, 1<<18)
	m.shelf.set(func() {
		m.shelf.signed[target.Path], m.shelf.content[hash], m.shelf.takes[hash] = target, content, takes
	})
	cmd := command(n)
	if terms.Timeout == 0 {
		terms.Timeout = api.DefaultTimeout
	}
	terms.AloneUntil, terms.End = time.Now().Add(10*24*time.Hour), time.Now().Add(11*24*time.Hour)
	cmd.Artifact, cmd.Version, cmd.Terms = name, version, &terms
	return cmd
}

func inWindow(cmd api.Command, window string) api.Command {
	cmd.Windows = window
	return cmd
}

// answers gives the executor a node's response, and returns what the poll has announced.
func (m *machine) answers(resp api.PollResponse) (announced *api.Change) {
	_, progress := m.Activity()
	m.Answered(&api.PollRequest{Progress: progress}, &resp)
	synctest.Wait()
	return progress[0].Change
}

const windowClosed = "waiting: the maintenance window of the rollout is closed"

func TestWaitingUsesNoTimeoutAndKeepsTheDownload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.send(inWindow(m.offer(1, "app", "1", 11*time.Minute, api.Terms{Timeout: api.Duration(12 * time.Minute)}), "00:00-00:10"))
		stop := m.runs()
		require.Equal(t, windowClosed, m.after(time.Hour, 1))
		activity, _ := m.Activity()
		require.Equal(t, api.ActivityIdle, activity, "a wait causes no quick polls")

		m.send(m.offer(2, "other", "1", 0, api.Terms{}))
		require.Equal(t, "succeeded", m.status(2), "it passes, and its clean-up leaves the other download")
		stop()
		m.boot()
		m.shelf.onTarget = func() error { return trust.ErrUnavailable }
		m.runs()
		require.Equal(t, windowClosed, m.after(23*time.Hour-time.Second, 1))
		require.Equal(t, "succeeded", m.after(time.Second, 1))
		require.Equal(t, 2, m.shelf.fetches)
	})
}

func TestWorkAddsUpToTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.send(m.offer(1, "app", "1", time.Hour, api.Terms{Timeout: api.Duration(15 * time.Minute), FetchAhead: true, FetchWindows: "00:00-00:10"}))
		m.runs()
		require.Equal(t, "queued: the fetch window of the rollout is closed", m.after(12*time.Hour, 1))
		require.Equal(t, "downloading", m.after(12*time.Hour+4*time.Minute, 1))
		require.Equal(t, "failed", m.after(2*time.Minute, 1))
	})
}

func TestSignaturesAreCheckedAgainAfterAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.send(inWindow(m.offer(1, "app", "1", 0, api.Terms{}), "02:00-03:00"))
		m.runs()
		m.shelf.set(func() { m.shelf.onTarget = func() error { return trust.ErrSignature } })
		require.Equal(t, "failed", m.after(2*time.Hour, 1))
	})
}

func TestEveryCalendarMustBeOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		var err error
		m.windows, err = api.ParseWindows("03:00-09:00")
		require.NoError(t, err)
		m.settings = func() api.Settings {
			return api.Settings{Values: map[api.SettingKey]string{api.SettingAgentScan: "0s", api.SettingWindows: "02:00-09:00", api.SettingFreeze: "1999-12-24..2000-01-01"}}
		}
		m.send(inWindow(m.offer(1, "app", "1", 0, api.Terms{}), "01:00-09:00"), m.offer(2, "fix", "1", 0, api.Terms{Urgent: true}))
		m.runs()
		const frozen = ", and changes are frozen through 2000-01-01"
		require.Equal(t, windowClosed+frozen, m.status(1))
		require.Equal(t, "waiting: the maintenance window of the agent is closed"+frozen, m.after(time.Hour, 1))
		require.Equal(t, "waiting: the machine's own maintenance window is closed"+frozen, m.after(time.Hour, 1))
		require.Equal(t, "waiting: changes are frozen through 2000-01-01", m.after(time.Hour, 1))
		require.Equal(t, "succeeded", m.status(2), "an urgent command passes the freeze")
		require.Equal(t, "succeeded", m.after(24*time.Hour, 1))
	})
}

func TestGatesCountWhenTheyMatter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		var metered, battery atomic.Bool
		m.readiness = func() *api.Readiness {
			return &api.Readiness{Metered: new(metered.Load()), OnBattery: new(battery.Load())}
		}
		m.send(m.offer(1, "app", "1", time.Minute, api.Terms{Gates: api.Gates{Unmetered: true, Power: true}}))
		m.runs()
		require.Equal(t, "downloading", m.after(20*time.Second, 1))
		metered.Store(true)
		battery.Store(true)
		require.Equal(t, "queued: the machine's link is metered", m.after(time.Hour, 1))
		m.shelf.set(func() { require.InDelta(t, 40, m.shelf.takes["info of app 1"].Seconds(), recheckPause.Seconds()) })
		metered.Store(false)
		require.Equal(t, "waiting: power: the machine runs on battery", m.after(time.Minute, 1))
		metered.Store(true)
		battery.Store(false)
		require.Equal(t, "succeeded", m.after(recheckPause, 1), "the install needs no link")
	})
}

func TestRebootWaitsForThePackageManager(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.allowReboot, m.engine.Host.BootIDFile = true, filepath.Join(m.dir, "journal.db")
		m.readiness = func() *api.Readiness { return &api.Readiness{PackageLock: new(true)} }
		m.send(m.offer(1, "app", "1", time.Minute, api.Terms{}), api.Command{ID: command(2).ID, Kind: api.KindReboot})
		m.runs()
		require.Equal(t, "queued: behind install app 1", m.status(2))
		require.Equal(t, "waiting: the package manager's lock is held", m.after(time.Hour, 2))
		require.Equal(t, "succeeded", m.status(1), "a file needs no package manager")
	})
}

func TestSmallAndUrgentCommandsPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.runs()
		m.send(m.offer(1, "video", "1", 0, api.Terms{}))
		m.send(m.offer(2, "video", "2", 0, api.Terms{}))
		m.send(m.offer(3, "video", "3", time.Hour, api.Terms{}), m.offer(4, "video", "4", 0, api.Terms{}), m.offer(5, "fix", "1", time.Second, api.Terms{}))
		require.Equal(t, "succeeded", m.after(time.Second, 5))
		require.Equal(t, []string{"downloading", "queued: behind install video 3"}, []string{m.status(3), m.status(4)})

		m.send(m.offer(6, "fix", "2", time.Minute, api.Terms{Urgent: true}))
		require.Equal(t, "queued: behind install fix 2", m.after(time.Second, 3))
		require.Equal(t, "downloading", m.after(time.Minute, 3))

		m.send(api.Command{ID: command(7).ID, Kind: api.KindRollback, Artifact: "video"})
		require.Equal(t, []string{"succeeded", "downloading"}, []string{m.status(7), m.status(3)})

		require.NoError(t, m.Cancel(command(3).ID))
		require.Equal(t, []string{"cancelled", "succeeded"}, []string{m.status(3), m.status(4)})
	})
}

// A rollback that cannot begin must not stop and free a download in turn. Such a loop would also stop this clock.
func TestRollbackThatWaitsLeavesADownloadAlone(t *testing.T) {
	rollback := func(n int, window string, terms api.Terms) api.Command {
		terms.AloneUntil = time.Now().Add(time.Hour)
		return api.Command{ID: command(n).ID, Kind: api.KindRollback, Artifact: "video", Windows: window, Terms: &terms}
	}
	for name, waitAndGo := range map[string]func(m *machine, downloads func()){
		"behind another": func(m *machine, downloads func()) {
			m.send(rollback(4, "00:30-01:00", api.Terms{}), rollback(5, "", api.Terms{}))
			downloads()
			time.Sleep(30 * time.Minute)
		},
		"for its turn": func(m *machine, downloads func()) {
			cmd := rollback(4, "", api.Terms{Turn: true})
			cmd.Announce = api.AnnounceAsk
			m.send(cmd)
			m.answers(api.PollResponse{Waiting: []api.Waiting{{CommandID: cmd.ID, Reason: "till-2 has the turn"}}})
			downloads()
			m.answers(api.PollResponse{Proceed: []string{cmd.ID}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t)
				m.runs()
				m.send(m.offer(1, "video", "1", 0, api.Terms{}))
				m.send(m.offer(2, "video", "2", 0, api.Terms{}))
				m.send(m.offer(3, "video", "3", 2*time.Hour, api.Terms{Timeout: api.Duration(3 * time.Hour)}))
				waitAndGo(m, func() { require.Equal(t, "downloading", m.after(10*time.Minute, 3)) })
				require.Equal(t, []string{"succeeded", "downloading"}, []string{m.status(4), m.status(3)})
			})
		})
	}
}

func TestUrgentCommandsDoNotInterruptEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.runs()
		m.send(m.offer(1, "app", "1", time.Minute, api.Terms{Urgent: true}))
		m.send(m.offer(2, "app", "1", time.Minute, api.Terms{Urgent: true}))
		require.Equal(t, []any{"succeeded", "succeeded", 1}, []any{m.after(time.Minute, 1), m.status(2), m.shelf.fetches})
	})
}

func TestRebootFollowsTheInstallThatWaitedWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.allowReboot, m.engine.Host.BootIDFile, m.engine.Host.RebootCommand = true, filepath.Join(m.dir, "journal.db"), []string{"false"}
		install := inWindow(m.offer(1, "app", "1", 0, api.Terms{}), "02:00-03:00")
		install.Announce = api.AnnounceAsk
		m.send(install, inWindow(api.Command{ID: command(2).ID, Kind: api.KindReboot}, "02:00-03:00"))
		m.runs()
		require.Equal(t, "waiting: behind install app 1", m.after(121*time.Minute, 2))
		m.answers(api.PollResponse{Proceed: []string{install.ID}})
		require.Equal(t, []string{"succeeded", "failed"}, []string{m.status(1), m.status(2)})
	})
}

func TestPayloadStaysForARetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		m.shelf.readError = os.ErrInvalid
		m.send(m.offer(1, "app", "1", 0, api.Terms{}), m.offer(2, "other", "1", 0, api.Terms{}))
		m.runs()
		require.Equal(t, []string{"failed", "failed"}, []string{m.after(48*time.Hour, 1), m.status(2)})
		m.shelf.readError = nil
		m.send(m.offer(3, "app", "1", 0, api.Terms{}))
		require.Equal(t, []any{"succeeded", 2}, []any{m.status(3), m.shelf.fetches})
		m.after(7*24*time.Hour, 3)
		require.Equal(t, map[string]bool{"info of app 1": true}, m.shelf.have, "the other retry has not come")
	})
}

func TestAdministratorHoldsTheMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		machine := holds.Of(m.dir)
		require.NoError(t, machine.MakeFolders())
		require.NoError(t, machine.Hold(2*time.Hour, "stocktaking"))
		m.send(m.offer(1, "app", "1", 0, api.Terms{}))
		m.runs()
		require.Equal(t, "held: held by an administrator since 2000-01-01 00:00 UTC until 2000-01-01 02:00 UTC: stocktaking", m.after(time.Hour, 1))
		require.Equal(t, "succeeded", m.after(time.Hour+recheckPause, 1))
	})
}

// TestLeave follows a command that is ready and waits for its window, while the nodes answer in each possible way.
func TestLeave(t *testing.T) {
	id := []string{command(1).ID}
	paused := api.PollResponse{Proceed: id, Waiting: []api.Waiting{{CommandID: id[0], Reason: "the rollout is paused"}}}
	const unanswered = "waiting: it needs the answer of a node before it begins"
	for name, tc := range map[string]struct {
		terms  api.Terms
		answer api.PollResponse
		late   bool
		want   string
	}{
		"may go ahead alone":     {terms: api.Terms{FetchAhead: true}, answer: api.PollResponse{Proceed: id}, want: "succeeded"},
		"was not heard":          {terms: api.Terms{FetchAhead: true}, want: unanswered},
		"does not fetch ahead":   {answer: api.PollResponse{Proceed: id}, want: unanswered},
		"has downloaded early":   {terms: api.Terms{DownloadEarly: true}, answer: api.PollResponse{Proceed: id}, want: unanswered},
		"needs its turn":         {terms: api.Terms{FetchAhead: true, Turn: true}, answer: api.PollResponse{Proceed: id}, want: unanswered},
		"is too late to":         {terms: api.Terms{FetchAhead: true}, answer: api.PollResponse{Proceed: id}, late: true, want: unanswered},
		"has heard of the pause": {terms: api.Terms{FetchAhead: true}, answer: paused, want: "waiting: the rollout is paused"},
		"has heard of the end":   {terms: api.Terms{FetchAhead: true}, answer: api.PollResponse{GiveBack: id}, want: "dropped"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t)
				cmd := inWindow(m.offer(1, "app", "1", 0, tc.terms), "02:00-03:00")
				if cmd.Announce = api.AnnounceAsk; tc.late {
					cmd.Terms.AloneUntil = time.Now().Add(time.Hour)
				}
				m.send(cmd)
				stop := m.runs()
				require.Equal(t, &api.Change{Phase: api.PhaseWaiting, Asks: true}, m.answers(tc.answer))
				stop()
				m.boot()
				m.Unanswered()
				m.runs()
				require.Equal(t, tc.want, m.after(150*time.Minute, 1))
				if tc.want == "succeeded" || tc.want == "dropped" {
					return
				}
				require.Equal(t, &api.Change{Phase: api.PhaseInstalling, Asks: true}, m.answers(api.PollResponse{Proceed: id}))
				require.Equal(t, "succeeded", m.status(1))
			})
		})
	}
}

// A machine whose window closes while it waits for its turn must not use that turn, and gives it back.
func TestTurnThatComesTooLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t)
		cmd := inWindow(m.offer(1, "app", "1", 0, api.Terms{Turn: true}), "00:00-00:01")
		cmd.Announce = api.AnnounceAsk
		m.send(cmd)
		m.runs()
		time.Sleep(time.Minute)
		m.answers(api.PollResponse{Proceed: []string{cmd.ID}})
		require.Equal(t, windowClosed, m.status(1))
		require.Equal(t, &api.Change{Phase: api.PhaseWaiting, Asks: true}, m.answers(api.PollResponse{}))
	})
}

func TestEarlyDownloadThatFailsIsRepeatedInTheWindow(t *testing.T) {
	for want, inTheWindow := range map[string]error{"succeeded": nil, "failed": trust.ErrSignature} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t)
			m.shelf.onTarget = func() error { return trust.ErrSignature }
			m.send(inWindow(m.offer(1, "app", "1", 0, api.Terms{DownloadEarly: true}), "02:00-03:00"))
			m.runs()
			require.Equal(t, "queued: the maintenance window of the rollout is closed", m.after(time.Hour, 1))
			m.shelf.set(func() { m.shelf.onTarget = func() error { return inTheWindow } })
			require.Equal(t, want, m.after(time.Hour, 1))
		})
	}
}
