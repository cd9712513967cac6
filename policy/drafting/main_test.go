package drafting

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests spend most of their time waiting for nodes. The command line overrides this setting.
	_ = flag.Set("test.parallel", "6")
	os.Exit(m.Run())
}
