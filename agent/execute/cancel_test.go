package execute

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/api"
)

// During a download a command can be cancelled, and nothing is installed.
func TestCancelWhileItRuns(t *testing.T) {
	m := newMachine(t, "1.0")
	m.shelf.onFetch = func(ctx context.Context, _ func(api.Transfer)) error {
		require.NoError(t, m.Cancel(next(t, m.journal).Command.ID))
		<-ctx.Done()
		return ctx.Err()
	}
	require.Equal(t, api.StateCancelled, m.install("1.0").State)
	cur, err := m.versions.Current("app")
	require.NoError(t, err)
	require.Nil(t, cur)
	activity, _ := m.Activity()
	require.Equal(t, api.ActivityIdle, activity, "a cancelled command is no failure")
}

// A waiting command finishes without having started.
func TestCancelBeforeItRuns(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindInstall, "1.0")
	held := next(t, m.journal)
	require.NoError(t, m.Cancel(held.Command.ID))
	require.Nil(t, next(t, m.journal))
	require.NoError(t, m.carryOut(t.Context(), held), "it was read before it was cancelled")
	require.Zero(t, m.shelf.fetches)
	reports := outbox(t, m.journal)
	require.Len(t, reports, 1)
	require.Equal(t, api.StateCancelled, reports[0].State)
}

// An install that an earlier process has started cannot be cancelled, not even before the
// new process has resumed it.
func TestCancelOfAnInstallThatHasBegun(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindInstall, "1.0")
	e := next(t, m.journal)
	require.NoError(t, m.journal.Start(e))
	e.Install = &install.Progress{Stage: install.StageProving}
	require.NoError(t, m.journal.Save(e))
	m.boot()
	require.NoError(t, m.Cancel(e.Command.ID))
	require.NotNil(t, next(t, m.journal), "it continues")
	reports := outbox(t, m.journal)
	require.Len(t, reports, 2)
	require.NotEmpty(t, reports[1].CancelRefused)
}

// A command that was running, but has changed nothing yet, can be cancelled after a
// restart.
func TestCancelOfAHeldCommand(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindInstall, "1.0")
	require.NoError(t, m.journal.Start(next(t, m.journal)))
	m.boot()
	held := next(t, m.journal)
	require.NoError(t, m.Cancel(held.Command.ID))
	require.NoError(t, m.carryOut(t.Context(), held))
	require.Zero(t, m.shelf.fetches)
	require.Len(t, outbox(t, m.journal), 2, "running, cancelled")
}

// A command that is cancelled before it arrives must not run when it does.
func TestCancelBeforeItArrives(t *testing.T) {
	m := newMachine(t, "1.0")
	cmd := command(1)
	require.NoError(t, m.Cancel(cmd.ID))
	require.NoError(t, m.Cancel(cmd.ID), "a repeat")
	m.boot()
	took, err := m.journal.Accept([]api.Command{cmd})
	require.NoError(t, err)
	require.Equal(t, []int{0, 1}, []int{took.New, took.Repeated})
	require.Nil(t, next(t, m.journal))
	reports := outbox(t, m.journal)
	require.Len(t, reports, 1)
	require.Equal(t, api.StateCancelled, reports[0].State)
}

// A cluster that was restored from a snapshot refuses the report that a command runs, and sends
// the command again.
func TestAbandonedCommandCanComeBack(t *testing.T) {
	m := newMachine(t, "1.0")
	m.shelf.onFetch = func(ctx context.Context, _ func(api.Transfer)) error {
		m.Abandon(next(t, m.journal).Command.ID)
		<-ctx.Done()
		return ctx.Err()
	}
	cmd := command(1)
	accept(t, m.journal, cmd)
	require.Equal(t, api.StateRunning, m.work().State, "there is no final report")
	m.shelf.onFetch = nil
	accept(t, m.journal, cmd)
	require.Equal(t, api.StateSucceeded, m.work().State)
}

// A program that was running when the cluster abandoned its command does not run again.
func TestAbandonedRunIsNotRepeated(t *testing.T) {
	m := newMachine(t)
	m.addModule("1.0", map[string]string{"run": greeting + "sleep 60\n"})
	cmd := command(1)
	cmd.Kind = api.KindRunModule
	accept(t, m.journal, cmd)
	go func() {
		for m.timesRun() == 0 {
			time.Sleep(time.Millisecond)
		}
		m.Abandon(cmd.ID)
	}()
	require.Equal(t, api.StateFailed, m.work().State)
	accept(t, m.journal, cmd)
	require.Nil(t, next(t, m.journal))
}

// Past the point of no return the command continues, and one report says so.
func TestCancelTooLate(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindInstall, "1.0")
	id := next(t, m.journal).Command.ID
	m.versions.Step = func(name string) error {
		if name == "link made" {
			require.NoError(t, m.Cancel(id))
			require.NoError(t, m.Cancel(id))
		}
		return nil
	}
	require.Equal(t, api.StateSucceeded, m.work().State)
	reports := outbox(t, m.journal)
	require.Len(t, reports, 3, "running, going on, succeeded")
	require.Equal(t, api.StateRunning, reports[1].State)
	require.NotEmpty(t, reports[1].CancelRefused)
	require.NoError(t, m.Cancel(id))
	require.Len(t, outbox(t, m.journal), 3, "its end is the answer")
}

// A command stops at its deadline, and does not start after it.
func TestDeadlineOnTheAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0")
		m.shelf.onFetch = func(ctx context.Context, _ func(api.Transfer)) error {
			<-ctx.Done()
			return ctx.Err()
		}
		cmd := command(1)
		cmd.Kind, cmd.Version = api.KindInstall, "1.0"
		cmd.Deadline = time.Now().Add(200 * time.Millisecond)
		accept(t, m.journal, cmd)
		end := m.work()
		require.Equal(t, api.StateFailed, end.State)
		require.Equal(t, api.ErrorDeadline, end.Failure.Class)
		require.Equal(t, 1, m.shelf.fetches)

		late := command(2)
		late.Kind, late.Version, late.Deadline = api.KindInstall, "1.0", time.Now().Add(-time.Second)
		accept(t, m.journal, late)
		require.Equal(t, api.ErrorDeadline, m.work().Failure.Class)
		require.Equal(t, 1, m.shelf.fetches)
	})
}

// A deadline that passes during the health checks does not end them: they have a limit of their
// own, and the version is well.
func TestDeadlineDuringHealthChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0")
		target := m.shelf.signed["app/1.0"]
		// The check passes in the second round, which begins a second after the first.
		check := "cd " + m.dir + " && { test -e checked || { : > checked; exit 1; }; }"
		target.Custom.Install = &api.Install{Checks: []api.HealthCheck{{Kind: api.CheckCommand, Target: check}}}
		m.shelf.signed["app/1.0"] = target
		cmd := command(1)
		cmd.Deadline = time.Now().Add(700 * time.Millisecond)
		accept(t, m.journal, cmd)
		end := m.work()
		require.Equal(t, api.StateSucceeded, end.State, "%v", end.Failure)
		require.True(t, time.Now().After(cmd.Deadline))
	})
}

func TestStepsAreTimed(t *testing.T) {
	m := newMachine(t, "1.0")
	end := m.install("1.0")
	require.Equal(t, api.StateSucceeded, end.State)
	var names []string
	for _, s := range end.Log.Steps {
		names = append(names, s.Name)
	}
	require.Equal(t, []string{"verifying", "downloading", "installing", "checking"}, names)
}

// A cancelled command must not end as failed because the release of its deadline's timer was quicker.
func TestCancelKeepsItsCause(t *testing.T) {
	m := newMachine(t)
	cmd := command(1)
	cmd.Terms = &api.Terms{End: time.Now().Add(time.Hour)}
	for range 100_000 {
		m.tasks = nil
		task := m.addTask(t.Context(), &journal.Entry{Command: cmd})
		require.NoError(t, m.Cancel(cmd.ID))
		require.Equal(t, errCancelled, context.Cause(task.ctx))
	}
}
