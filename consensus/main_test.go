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
	// The tests spend most of their time waiting for timers. The command line overrides this value.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}
