package dpkg

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParseConffiles(f *testing.F) {
	f.Add(" /etc/a b.conf 89269e1298235f1b12b4c16e4065ad0d\n /etc/old 22bfb8c1dd94b5f3813a2b25da67463f obsolete\n /etc/new newconffile\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, c := range ParseConffiles(text) {
			require.True(t, strings.HasPrefix(c.Path, "/"))
		}
	})
}

func FuzzParseVerify(f *testing.F) {
	f.Add("??5?????? c /etc/v.conf\n??5??????   /usr/share/v/a\nmissing     /usr/share/v/b\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, path := range parseVerify(text) {
			require.NotEmpty(t, path)
		}
	})
}

func FuzzFileInTar(f *testing.F) {
	f.Add([]byte("conffiles"))
	f.Fuzz(func(t *testing.T, b []byte) {
		text, err := fileInTar(strings.NewReader(string(b)), "conffiles")
		require.True(t, err != nil || len(text) <= maxConffiles)
	})
}

func TestParse(t *testing.T) {
	require.Equal(t, []Conffile{{"/etc/a b.conf", "89", false, false}, {"/etc/old", "22", true, false}}, ParseConffiles(" /etc/a b.conf 89\n /etc/old 22 obsolete\n\n"))
	require.Equal(t, []string{"/usr/share/v/a", "/usr/share/v/b"}, parseVerify("??5?????? c /etc/v.conf\n??5??????   /usr/share/v/a\nmissing     /usr/share/v/b\n"))
}

func FuzzParseInventory(f *testing.F) {
	f.Add("libmapper\t2:1.02.185-2\tall\tvolumes\t2.03.16-2\tinstalled\nsed\t4.9-1\tamd64\tsed\t4.9-1\tinstalled\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range parseInventory(text) {
			require.True(t, p.SourceVersion == "" || p.SourceVersion != p.Version)
		}
	})
}
