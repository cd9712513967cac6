package attack

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// The attacks wait for agents more than they work. The command line overrides this.
	_ = flag.Set("test.parallel", "8")
	os.Exit(m.Run())
}
