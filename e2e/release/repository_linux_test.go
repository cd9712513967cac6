package release

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/testing/tier"
)

// machine is a booted system without RedFlag and without package sources.
type machine struct {
	*systemdtest.Machine
	t *testing.T
}

func (m machine) try(script string) (string, error) {
	cmd := m.Command(m.t.Context(), "sh", "-ec", script)
	cmd.Env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (m machine) run(script string) string {
	m.t.Helper()
	out, err := m.try(script)
	require.NoError(m.t, err, "%s\n%s", script, out)
	return out
}

// site is a web server with a signed release.
type site struct {
	url, dir string
	damaged  atomic.Value // a part of the paths of the files in which one byte is changed, or ""
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{}
	s.damaged.Store("")
	server := httptest.NewUnstartedServer(http.StripPrefix("/redflag", s))
	t.Cleanup(server.Close)
	s.url = "http://" + server.Listener.Addr().String() + "/redflag"
	s.dir = harness.SignedRelease(t, s.url+"/")
	server.Start()
	return s
}

func (s *site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	file := filepath.Join(s.dir, filepath.Clean(r.URL.Path))
	if part := s.damaged.Load().(string); part != "" && strings.Contains(r.URL.Path, part) {
		if content, err := os.ReadFile(file); err == nil {
			content[len(content)/3] ^= 1
			_, _ = w.Write(content)
			return
		}
	}
	http.ServeFile(w, r, file)
}

// manager is a package manager on a root of .ci/root.
type manager struct {
	name, system     string
	files            map[string]string // the directory for each file that adds the repository
	forget           string            // drops what it has downloaded
	install, upgrade string
	installOld       string
	refusals         map[string]string // what it says about each damaged file
}

func dnf(name, system string) manager {
	const command = "dnf --assumeyes --releasever 1 --setopt skip_if_unavailable=0 "
	return manager{
		name: name, system: system, files: map[string]string{"redflag.repo": "/etc/yum.repos.d"},
		forget: command + "clean all", install: command + "install redflag", upgrade: command + "upgrade",
		installOld: "rpm --install --nosignature %s/*.rpm",
		refusals:   map[string]string{"repomd.xml": "(?i)signature", ".rpm": "(?i)checksum"},
	}
}

var managers = []manager{
	{
		name: "apt", system: "trixie", files: map[string]string{"redflag.asc": "/usr/share/keyrings", "redflag.sources": "/etc/apt/sources.list.d"},
		forget:  "rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/partial/*",
		install: "apt update; apt install --yes redflag", upgrade: "apt update; apt upgrade --yes",
		// The machine has xz and zstd, but an empty database and no source of Debian's, and apt keeps back what recommends something new.
		installOld: `printf 'Package: %b\nStatus: install ok installed\nVersion: 5\nArchitecture: all\n\n' xz-utils zstd >>/var/lib/dpkg/status
apt install --yes %s/*.deb`,
		refusals: map[string]string{"InRelease": "is not signed", "/binary-": "Hash Sum mismatch", ".deb": "Hash Sum mismatch"},
	},
	dnf("dnf 4", "trixie"),
	dnf("dnf 5", "testing"),
}

// boot starts a machine that has added the repository of a site.
func (p manager) boot(t *testing.T, s *site, shared ...string) machine {
	t.Helper()
	m := machine{systemdtest.Boot(t, systemdtest.Config{Name: "till", System: harness.NewerSystem(t, p.system), Shared: shared}), t}
	for file, dir := range p.files { // these roots have no curl
		m.run("mkdir -p " + dir + "; /usr/lib/apt/apt-helper download-file " + s.url + "/" + file + " " + dir + "/" + file)
	}
	return m
}

func TestRepositories(t *testing.T) {
	t.Parallel()
	tier.Root(t)
	tier.Programs(t, "gpgv", "dpkg-deb")
	s := newSite(t)
	sh(t, s.dir, "gpg --no-options --homedir . --dearmor <redflag.asc >key.gpg; gpgv --homedir . --keyring ./key.gpg SHA256SUMS.asc SHA256SUMS; sha256sum --check SHA256SUMS")
	version := strings.TrimSuffix(sh(t, s.dir, "dpkg-deb --field *_$(dpkg --print-architecture).deb Version"), "-1")

	for _, p := range managers {
		t.Run(p.name+" installs only what is signed", func(t *testing.T) {
			m := p.boot(t, s)
			defer s.damaged.Store("")
			for file, refusal := range p.refusals {
				s.damaged.Store(file)
				out, err := m.try(p.install)
				require.Error(t, err, "%s\n%s", file, out)
				require.Regexp(t, refusal, out, file)
				m.run("test ! -e /usr/bin/redflag; " + p.forget)
			}
			s.damaged.Store("")
			require.NotRegexp(t, "(?m)^(W|Warning):", strings.ReplaceAll(m.run(p.install), "Warning: apt does not have a stable CLI", ""))
			require.Contains(t, m.run("redflag version"), "redflag "+version)
		})
		t.Run(p.name+" upgrades 0.4.0", func(t *testing.T) {
			if p.name != "apt" {
				tier.Release(t, "repeats another with "+p.name)
			}
			old := filepath.Join(checkout, "bin", "releases", "packages-b90709c")
			if _, err := os.Stat(old); err != nil {
				tier.Missing(t, "needs the packages of 0.4.0: make bin/releases/packages-b90709c")
			}
			m := p.boot(t, s, old)
			m.run(strings.Replace(p.installOld, "%s", old, 1))
			require.Contains(t, m.run("redflag version"), "redflag 0.0.0+b90709c")
			m.run(p.upgrade)
			require.Contains(t, m.run("redflag version"), "redflag "+version)
		})
	}
}

// make release finds these mistakes before it builds anything.
func TestReleaseNeedsAKeyAndAnAddress(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "make", "gpg", "apt-ftparchive", "createrepo_c", "rpmsign")
	for arguments, want := range map[string]string{
		"KEY=a URL=":                             "make release KEY=",
		"KEY=nobody URL=packages.example.org":    "URL must be",
		"KEY=nobody URL=https://a:b@example.org": "without a password",
		"KEY=nobody URL=https://example.org":     "gpg has no secret key nobody",
	} {
		require.Contains(t, sh(t, t.TempDir(), `export GNUPGHOME=$PWD; trap 'gpgconf --kill gpg-agent' EXIT; ! make -C "$checkout" release `+arguments), want)
	}
}
