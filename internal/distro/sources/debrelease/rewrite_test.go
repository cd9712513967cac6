package debrelease

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var toTrixie = Rewriter{From: "bookworm", To: "trixie"}

// edit matches <BEFORE>AFTER> in a sample.
var edit = regexp.MustCompile(`<(\w+)>(\w+)>`)

var samples = map[string]struct {
	rewrite func(string) string
	text    string
}{
	"lines": {toTrixie.Lines, `#deb cdrom:[Debian GNU/Linux 12.5.0 _Bookworm_]/ bookworm main
deb http://mirror.example/debian/ <bookworm>trixie> main non-free-firmware # bookworm
 deb-src	http://mirror.example/debian-security	<bookworm>trixie>-security main
deb http://mirror.example/debian <bookworm>trixie>-backports main
deb http://ftp.xx.debian.org/debian <oldstable>trixie>-updates main
deb [arch=amd64] https://browser.example/linux/deb/ stable main
deb [ arch=amd64 signed-by=/etc/apt/keyrings/bookworm.gpg ] https://engine.example/debian <bookworm>trixie> stable
deb https://bookworm:bookworm@bookworm.example/<bookworm>trixie> <bookworm>trixie>/mongodb-org/8.0 main
deb https://vendor.example/debian/<12>13>/prod <bookworm>trixie> main
deb https://build.example/home:/bookworms/12/Debian_<12>13>/ /
deb mirror+file:/etc/apt/bookworm.list <bookworm>trixie> main`},
	"stanzas": {toTrixie.Stanzas, `Types: deb deb-src
# Suites: bookworm
suites: <stable>trixie>
# bookworm-proposed-updates
 <bookworm>trixie>-updates
URIs: http://ftp.xx.debian.org/debian
Components: main
Signed-By: /usr/share/keyrings/bookworm.gpg

Types: deb
URIs: https://vendor.example/<bookworm>trixie>
Suites: stable
Components: <bookworm>trixie>
Signed-By:
 -----BEGIN PGP PUBLIC KEY BLOCK-----
 .
 mQ+bookworm/debian12+
`},
	"preferences": {toTrixie.Preferences, `Package: bookworm
Pin: release o=Debian,n=<bookworm>trixie>-security
Pin: release v=<12>13>.*, o=Debian
Pin: release n=bookworm-backports
Pin: release a=stable
Pin: version 12*
`},
	"config": {toTrixie.Config, `// APT::Default-Release "bookworm";
APT::Default-Release "/^<bookworm>trixie>(|-security|-updates)$/";
APT { Default-Release "<oldstable>trixie>"; };
APT::Default-Release "<12>13>";
Acquire::http::Proxy "http://bookworm:3142";
`},
}

func TestRewrite(t *testing.T) {
	for name, sample := range samples {
		for _, lineEnd := range []string{"\n", "\r\n"} {
			text := strings.ReplaceAll(sample.text, "\n", lineEnd)
			require.Equal(t, edit.ReplaceAllString(text, "$2"), sample.rewrite(edit.ReplaceAllString(text, "$1")), name)
		}
	}
}

func TestNodeFreezesWhatMachinesRequest(t *testing.T) {
	index := func(line string) string {
		fields := strings.Fields(line)
		if strings.HasSuffix(fields[2], "/") {
			return fields[1] + "/" + fields[2] + "InRelease"
		}
		return fields[1] + "/dists/" + fields[2] + "/InRelease"
	}
	for _, line := range []string{
		"deb http://ftp.xx.debian.org/debian oldstable-updates main",
		"deb http://browser.example/deb stable main",
		"deb http://bookworm.example/debian/12 bookworm/mongodb-org/8.0 main",
		"deb http://flat.example/linux Debian_12/",
	} {
		require.Equal(t, index(toTrixie.Lines(line)), toTrixie.Index(index(line)))
	}
}

func FuzzRewrite(f *testing.F) {
	for _, sample := range samples {
		f.Add(edit.ReplaceAllString(sample.text, "$1"))
	}
	names := regexp.MustCompile(`\w+`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, e := range append(LineEntries(text), StanzaEntries(text)...) {
			require.NotEmpty(t, e.URI)
			require.NotEmpty(t, e.Suite)
		}
		for name, sample := range samples {
			once := sample.rewrite(text)
			require.Equal(t, once, sample.rewrite(once), "%s: a pass after a power cut changes nothing", name)
			require.Equal(t, names.ReplaceAllString(text, "x"), names.ReplaceAllString(once, "x"), "%s: the syntax stays", name)
		}
	})
}
