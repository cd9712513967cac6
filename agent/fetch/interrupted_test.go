package fetch

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestInterruptedRebuildsAreBounded(t *testing.T) {
	u := interruptedRebuilds{t.TempDir()}
	beginDaysAgo := func(days int) string {
		path := u.begin(api.Content{SHA256: strconv.Itoa(days)})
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
