package rpm

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSourcesOfPackages(t *testing.T) {
	for line, want := range map[string][2]string{
		"device-mapper 9:1.02.197-2.el9 x86_64 lvm2-2.03.23-2.el9.src.rpm": {"lvm2", "2.03.23-2.el9"},
		"lvm2-libs 9:2.03.23-2.el9 x86_64 lvm2-2.03.23-2.el9.src.rpm":      {"lvm2", ""},
		"kernel 6.4.0-1.1 x86_64 kernel-default-6.4.0-1.2.nosrc.rpm":       {"kernel-default", "6.4.0-1.2"},
		"vendor 1-1 noarch (none)":                                         {"", ""},
	} {
		p := parseInventory(line + "\n")[0]
		require.Equal(t, want, [2]string{p.Source, p.SourceVersion}, line)
	}
}

func FuzzParseInventory(f *testing.F) {
	f.Add("a 1:2-3 noarch b-4-5.src.rpm\ngpg-pubkey 1-2 (none) (none)\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range parseInventory(text) {
			require.NotContains(t, p.Source+p.SourceVersion, " ")
		}
	})
}
