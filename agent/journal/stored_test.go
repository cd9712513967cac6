package journal

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestAgentWithoutTermsWouldNotBeginAWaitingCommand(t *testing.T) {
	j, err := Open(filepath.Join(t.TempDir(), "journal.db"))
	require.NoError(t, err)
	defer j.Close()
	tomorrow := time.Now().Add(24 * time.Hour)
	_, err = j.Accept([]api.Command{{ID: "r1:a1", Deadline: tomorrow, Terms: &api.Terms{}}})
	require.NoError(t, err)
	e, err := j.Get("r1:a1")
	require.NoError(t, err)
	require.NotZero(t, e.Deadline)
	require.True(t, e.Deadline.Before(time.Now()))

	e.Ran = true
	require.NoError(t, j.Save(e))
	e, err = j.Get("r1:a1")
	require.NoError(t, err)
	require.True(t, e.Deadline.Equal(tomorrow), "a change that has begun must be finished")
}
