package ceremony

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests wait for nodes more than they work. The command line overrides this.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}
