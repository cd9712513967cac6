// Package tier sorts tests into the three commands that run them. Each adds to the
// one before it:
//
//	make test          go test -short; needs neither root nor other programs
//	.ci/run all        go test
//	make test-release  go test with REDFLAG_TESTS=release
//
// A test that calls nothing of this package runs in all three, but of e2e, make test has only the packages
// rollouts and simulation. Without "all", .ci/run has of e2e only the simulation, the tutorial and the tests
// of .ci/guards. The product must never import this package.
package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Short reports whether the tests run under make test.
func Short() bool { return testing.Short() }

// Long reports whether the tests run under make test-release.
func Long() bool { return os.Getenv("REDFLAG_TESTS") == "release" }

// CI keeps a test out of make test. why completes the sentence "The test …".
func CI(tb testing.TB, why string) {
	tb.Helper()
	if Short() {
		tb.Skip("left to .ci/run: " + why)
	}
}

// Release keeps a test out of make test and .ci/run. why completes the sentence "The test …".
func Release(tb testing.TB, why string) {
	tb.Helper()
	if !Long() {
		tb.Skip("left to make test-release: " + why)
	}
}

// Computes leaves the race detector's run of a test to make test-release. It is for tests that work
// through much data, and whose concurrency other tests cover. make test must run them.
func Computes(tb testing.TB) {
	tb.Helper()
	if Race {
		Release(tb, "computes for long with the race detector")
	}
}

// Root keeps a test out of make test, and skips it for users other than root.
func Root(tb testing.TB) {
	tb.Helper()
	CI(tb, "needs root")
	if os.Geteuid() != 0 {
		Missing(tb, "needs root")
	}
}

// Programs keeps a test out of make test, and skips it unless all programs are installed. Go and
// the POSIX utilities need not be named.
func Programs(tb testing.TB, names ...string) {
	tb.Helper()
	for _, name := range names {
		CI(tb, "needs "+name)
		if _, err := exec.LookPath(name); err != nil {
			Missing(tb, name+" is not installed")
		}
	}
}

// Missing skips a test because this machine lacks something, and .ci/run names the test in its summary.
// A release must pass every test, so under make test-release the test fails instead.
func Missing(tb testing.TB, why any) {
	tb.Helper()
	if Long() {
		tb.Fatal(why)
	}
	tb.Skip("could not run:", why)
}

// Size returns the value for the current tier, such as a number of rounds.
func Size[T any](quick, ci, long T) T {
	switch {
	case Short():
		return quick
	case Long():
		return long
	}
	return ci
}
