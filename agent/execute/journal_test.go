package execute

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/journal"
	"redflag/api"
)

func testJournal(t *testing.T, path string) *journal.Journal {
	t.Helper()
	j, err := journal.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { _ = j.Close() })
	return j
}

func command(n int) api.Command {
	return api.Command{
		ID: fmt.Sprintf("r%d:a1", n), AgentID: "a1", Kind: api.KindInstall,
		Artifact: "app", Version: fmt.Sprintf("%d.0", n), CorrelationID: api.NewCorrelationID(),
	}
}

func accept(t *testing.T, j *journal.Journal, cmds ...api.Command) {
	t.Helper()
	_, err := j.Accept(cmds)
	require.NoError(t, err)
}

func next(t *testing.T, j *journal.Journal) *journal.Entry {
	t.Helper()
	held, err := j.Held()
	require.NoError(t, err)
	if len(held) == 0 {
		return nil
	}
	e, err := j.Get(held[0])
	require.NoError(t, err)
	return e
}

func outbox(t *testing.T, j *journal.Journal) []api.Report {
	t.Helper()
	r, err := j.Reports(api.MaxReports)
	require.NoError(t, err)
	return r
}
