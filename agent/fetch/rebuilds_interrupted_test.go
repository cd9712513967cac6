package fetch

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/deltas/rebuild"
)

func TestInterruptedRebuildsAreBounded(t *testing.T) {
	u := interruptedRebuilds{t.TempDir()}
	beginDaysAgo := func(days int) string {
		path := u.begin(api.Content{SHA256: strconv.Itoa(days)})
		require.NoError(t, os.WriteFile(filepath.Join(path, "piece"), nil, 0o600))
		then := time.Now().AddDate(0, 0, -days)
		require.NoError(t, os.Chtimes(path, then, then))
		return path
	}
	old := beginDaysAgo(8)
	u.expire("")
	require.NoDirExists(t, old)

	first, second := beginDaysAgo(5), beginDaysAgo(4)
	for days := range 3 {
		beginDaysAgo(days)
	}
	require.NoDirExists(t, first)
	require.DirExists(t, second)
	u.end(api.Content{SHA256: "4"})
	require.NoDirExists(t, second)
}

func TestPiecesStayOnlyIfTheRebuildCanContinue(t *testing.T) {
	stopped, stop := context.WithCancel(t.Context())
	stop()
	piecesAfter := func(ctx context.Context, result error) (path string) {
		err := interruptedRebuilds{t.TempDir()}.resume(ctx, api.Content{SHA256: "kernel"}, func(pieces string) error {
			path = pieces
			return result
		})
		require.Equal(t, result, err)
		return path
	}
	require.DirExists(t, piecesAfter(stopped, context.Canceled))
	require.DirExists(t, piecesAfter(t.Context(), fmt.Errorf("%w: %w", errUnable, rebuild.ErrMemory)))
	require.NoDirExists(t, piecesAfter(t.Context(), nil))
	require.NoDirExists(t, piecesAfter(t.Context(), rebuild.ErrOtherBytes))
}

func TestOnlyFinishedPiecesTakeRoomAfterACrash(t *testing.T) {
	u := interruptedRebuilds{t.TempDir()}
	kernel := u.begin(api.Content{SHA256: "kernel"})
	piece, input := filepath.Join(kernel, "piece"), filepath.Join(kernel, "temp-1")
	require.NoError(t, os.WriteFile(piece, nil, 0o600))
	require.NoError(t, os.WriteFile(input, nil, 0o600))

	u.tidy()
	require.NoFileExists(t, input)

	for layer := range 2 * mostInterrupted {
		u.begin(api.Content{SHA256: strconv.Itoa(layer)})
	}
	require.FileExists(t, piece, "rebuilds that have kept nothing do not displace it")
}
