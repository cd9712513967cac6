package dnf

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/distro/excluded"
)

var (
	someHolds = excluded.Packages{"kernel*", "shop=1:2.0-1"}
	// configs maps files to the lines that they get for someHolds.
	configs = map[string]string{
		"[main]\ngpgcheck=1\n":                     "[main]\n#\nexcludepkgs=kernel*,shop-1:2.0-1\ngpgcheck=1\n",
		"[main]\nexclude=own,kernel*\n":            "[main]\n#\nexclude=own,kernel*,kernel*,shop-1:2.0-1\n",
		"[main]\nexcludepkgs=\n  own\nbest=1\n":    "[main]\n#\nexcludepkgs=kernel*,shop-1:2.0-1\n  own\nbest=1\n",
		"[main]\nexclude=a\nexclude=b\n":           "[main]\nexclude=a\n#\nexclude=b,kernel*,shop-1:2.0-1\n",
		"[main]\n\n[epel]\nexcludepkgs=only-its\n": "[main]\n#\nexcludepkgs=kernel*,shop-1:2.0-1\n\n[epel]\nexcludepkgs=only-its\n",
	}
)

func TestHoldsLeaveTheAdministratorsListAlone(t *testing.T) {
	for before, want := range configs {
		held := parseMainConfig(before).with(someHolds)
		require.Equal(t, strings.Replace(want, "#", holdsComment+"kernel* shop=1:2.0-1", 1), held)
		require.Equal(t, before, parseMainConfig(held).with(nil))
		require.Equal(t, someHolds[:1], parseMainConfig(strings.Replace(held, ",shop-1:2.0-1", "", 1)).held, "one was released by hand")
	}
}

func FuzzMainConfig(f *testing.F) {
	f.Add("")
	for text := range configs {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		require.Equal(t, someHolds, parseMainConfig(parseMainConfig(text).with(someHolds)).held)
	})
}
