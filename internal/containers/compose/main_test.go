package compose

import (
	"flag"
	"testing"
)

// TestMain runs more tests at once than a small machine has cores: the scripts wait for containers.
// The command line can still choose another number.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	m.Run()
}
