package dnf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// Whatever a package manager prints, the parsed result can be sent, shown and approved.
func FuzzParseDnf(f *testing.F) {
	f.Add("bash.x86_64 5.2.26-3.fc40 updates\nObsoleting Packages\ngrub2-tools.x86_64 1:2.06-123.fc40 updates\n")
	f.Fuzz(func(t *testing.T, output string) {
		_ = checkTable(output, parseTable(output))
		updates, _ := parseDnf(strings.NewReader(output))
		for _, u := range updates {
			require.True(t, api.ValidPackage(u.Name))
			require.True(t, api.ValidPackageVersion(u.Candidate))
		}
	})
}
