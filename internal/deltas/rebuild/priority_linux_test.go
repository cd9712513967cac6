package rebuild

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

func TestProgramsRunAtLowPriority(t *testing.T) {
	tier.Programs(t, "nice")
	niceOfProgram := func(dst io.Writer) error {
		return (&coder{command: "nice"}).run(t.Context(), dst, func(io.Writer) error { return nil })
	}
	var before, within, after strings.Builder
	require.NoError(t, niceOfProgram(&before))
	if before.String() != "0\n" {
		t.Skip("the test has a priority of its own")
	}
	require.NoError(t, pipe(niceOfProgram, func(r io.Reader) error { _, err := io.Copy(&within, r); return err }))
	require.NoError(t, niceOfProgram(&after))
	require.Equal(t, "5\n", within.String())
	require.Equal(t, "0\n", after.String(), "other work keeps its priority")

	var lowest strings.Builder
	require.NoError(t, <-background(func() error {
		lowerPriority(19)
		lowerPriority(niceness)
		return niceOfProgram(&lowest)
	}))
	require.Equal(t, "19\n", lowest.String(), "a lower priority stays, also for root")
}

func TestProgramsAreKilledFirstForLackOfMemory(t *testing.T) {
	var out strings.Builder
	require.NoError(t, runProgram(t.Context(), []string{"cat", "-", "/proc/self/oom_score_adj"}, &out, copyOf(strings.NewReader(""))))
	require.Equal(t, "1000\n", out.String())
}
