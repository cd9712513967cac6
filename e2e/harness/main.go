package harness

import (
	"flag"
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Repository is the root of the checkout, relative to a test package in e2e.
const Repository = "../.."

// sideBySide is how many tests of a package run at the same time: they wait more than they work.
const sideBySide = "4"

// Main runs the tests of a package, and removes what they have shared. TestMain must call it.
func Main(m *testing.M) {
	flag.Parse()
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if !given {
		_ = flag.Set("test.parallel", sideBySide)
	}
	m.Run()
	for _, f := range slices.Backward(atExit.calls) {
		f()
	}
}

// atExit removes what tests share, once all have run; the last entry first.
var atExit struct {
	sync.Mutex
	calls []func()
}

func onExit(f func()) {
	atExit.Lock()
	defer atExit.Unlock()
	atExit.calls = append(atExit.calls, f)
}

// lastingDir returns a directory that exists until all tests have run.
func lastingDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "redflag-e2e-") //nolint:usetesting // it outlives the test
	require.NoError(t, err)
	onExit(func() { _ = os.RemoveAll(dir) })
	return dir
}
