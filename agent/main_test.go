package agent

import (
	"flag"
	"testing"
)

// TestMain runs more tests at once than a small machine has cores: most wait for polls.
// The command line can still choose another number.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	m.Run()
}
