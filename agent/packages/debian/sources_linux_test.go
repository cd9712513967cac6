package debian

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/internal/testing/tier"
)

// tree has the texts of files by their paths. A text that begins with "-> " makes a link.
type tree map[string]string

func (files tree) write(t *testing.T, u Upgrade) {
	t.Helper()
	for name, text := range files {
		path := u.System.Path(name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if target, ok := strings.CutPrefix(text, "-> "); ok {
			require.NoError(t, os.Symlink(target, path))
			continue
		}
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
}

const status = "var/lib/dpkg/status"

// ownPaths keeps a test from the files of a host whose apt has absolute paths.
const ownPaths = `
Dir::State "var/lib/apt";
Dir::State::Lists "lists";
Dir::Etc "etc/apt";
Dir::Etc { SourceList "sources.list"; SourceParts "sources.list.d"; Main "apt.conf"; Parts "apt.conf.d"; };
Dir::Etc { Preferences "preferences"; PreferencesParts "preferences.d"; Trusted "trusted.gpg"; TrustedParts "trusted.gpg.d"; };
`

// bookworm returns the upgrade of a Debian 12 that has files.
func bookworm(t *testing.T, files tree) Upgrade {
	t.Helper()
	tier.Programs(t, "apt-get")
	root := t.TempDir()
	u := Upgrade{System: &system.System{Root: root, Apt: []string{"-c", filepath.Join(root, "root.conf")}}, From: "bookworm", To: "trixie"}
	u.Database.Args = []string{"--admindir=" + u.System.Path("var/lib/dpkg")}
	tree{"usr/lib/os-release": "ID=debian\nVERSION_ID=12\nVERSION_CODENAME=bookworm\n", status: ""}.write(t, u)
	tree{"root.conf": `Dir "` + root + `";` + ownPaths}.write(t, u)
	files.write(t, u)
	return u
}

const (
	mainList   = "etc/apt/sources.list"
	vendorList = "etc/apt/sources.list.d/vendor.sources"
)

var aptFiles = tree{
	mainList:   "deb http://mirror.example/my_debian/ stable main\ndeb http://browser.example/deb stable main\n",
	vendorList: "Types: deb\nURIs: http://vendor.example/apt\nSuites: bookworm\nComponents: main\n",

	"etc/apt/sources.list.d/old.list.save": "deb http://old.example/apt bookworm main\n",
	"etc/apt/preferences":                  "Package: *\nPin: release n=bookworm\nPin-Priority: 900\n",
	"etc/apt/apt.conf.d/99release":         `APT::Default-Release "bookworm";`,

	"var/lib/apt/lists/mirror.example_my%5fdebian_dists_stable_InRelease": "Origin: Debian\n",
}

func sourcesOf(t *testing.T, u Upgrade) *Sources {
	t.Helper()
	s, err := u.Sources(t.Context())
	require.NoError(t, err)
	return s
}

func requireUnchanged(t *testing.T, u Upgrade) {
	t.Helper()
	for name, text := range aptFiles {
		require.Equal(t, text, textOf(u.System.Path(name)))
	}
}

func TestAptReadsThePrivateCopy(t *testing.T) {
	u := bookworm(t, aptFiles)
	s := sourcesOf(t, u)
	config, err := s.Copy(t.TempDir())
	require.NoError(t, err)
	tree{"job.conf": config}.write(t, u)
	args := []string{"-c", u.System.Path("job.conf"), "indextargets", "--no-release-info", "--format", "$(BASE_URI)"}
	out, err := exec.CommandContext(t.Context(), "apt-get", append(u.System.Apt, args...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	for _, source := range []string{"debian/dists/trixie/", "browser.example/deb/dists/stable/", "vendor.example/apt/dists/trixie/"} {
		require.Contains(t, string(out), source)
	}
	require.NotContains(t, string(out), "bookworm")
	require.Contains(t, string(s.Preferences()), "n=trixie")
	requireUnchanged(t, u)
}

func TestSwitchFinishesAfterAPowerCut(t *testing.T) {
	u := bookworm(t, aptFiles)
	require.NoError(t, sourcesOf(t, u).Switch())
	tree{vendorList: aptFiles[vendorList]}.write(t, u) // the power failed before this file
	require.NoError(t, sourcesOf(t, u).Switch())
	for _, name := range []string{mainList, vendorList, "etc/apt/preferences", "etc/apt/apt.conf.d/99release"} {
		require.Contains(t, textOf(u.System.Path(name)), "trixie")
		require.Equal(t, aptFiles[name], textOf(u.System.Path("var/backups/redflag-apt-bookworm", name)))
	}
	require.Contains(t, textOf(u.System.Path("etc/apt/sources.list.d/old.list.save")), "bookworm")
}

func TestFailedSwitchChangesNothing(t *testing.T) {
	unwritable := strings.Repeat("z", 255) // too long for a temporary file beside it
	for want, files := range map[string]tree{
		"keep a copy": {"var/backups": "not a directory"},
		"for trixie": {
			"etc/apt/sources.list.d/z.list": "-> ../" + unwritable,

			"etc/apt/" + unwritable: "deb http://z.example/ bookworm main\n",
		},
	} {
		u := bookworm(t, aptFiles)
		files.write(t, u)
		require.ErrorContains(t, sourcesOf(t, u).Switch(), want)
		requireUnchanged(t, u)
	}
}

func TestSwitchKeepsALaterEdit(t *testing.T) {
	u := bookworm(t, aptFiles)
	s := sourcesOf(t, u)
	tree{vendorList: "# off\n"}.write(t, u)
	require.ErrorContains(t, s.Switch(), "has changed")
	require.Equal(t, "# off\n", textOf(u.System.Path(vendorList)))
	require.Equal(t, aptFiles[mainList], textOf(u.System.Path(mainList)))
}
