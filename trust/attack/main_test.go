package attack

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// The attacks spend most of their time waiting for agents. The command line overrides this setting.
	_ = flag.Set("test.parallel", "8")
	os.Exit(m.Run())
}
