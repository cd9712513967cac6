package install

import (
	"testing"

	"redflag/e2e/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
