//go:build unix

package consensus_test

import (
	"flag"
	"os"
	"testing"

	"redflag/consensus/consensustest"
)

func TestMain(m *testing.M) {
	consensustest.RunChild() // does not return in a process that is to be a node
	// The tests wait for timers more than they work. The command line overrides this.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}
