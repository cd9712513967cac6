//go:build linux

package harness

import (
	"crypto/rand"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// WithDnf and WithZypper give a machine another package manager. Debian's rpm would keep its database in the home directory.
const (
	WithDnf    = "rm /usr/bin/apt-get /usr/bin/dpkg /usr/bin/dpkg-query; mkdir -p /etc/rpm; echo %_dbpath /var/lib/rpm > /etc/rpm/macros"
	WithZypper = WithDnf + "; rm /usr/bin/dnf"
)

// RPMSource is a repository for dnf, with signed packages and a signed index, that the test
// serves over HTTP. Its list of mirrors is at /mirrors.
type RPMSource struct {
	t    *testing.T
	Host string // with the port
	Dir  string
	gpg  string // home of gpg with the key that signs
	// Preamble holds extra lines for the specs of new versions, by package name.
	Preamble map[string]string
	// Changelog is the changelog for new packages.
	Changelog string
	// Payload is how rpmbuild compresses new packages.
	Payload string

	index string // the script that writes the metadata

	mu     sync.Mutex
	token  string
	agents map[string][]string // user agents of the requests for each path
	during func(path string)   // see onRequest
}

// NewRPMSource serves an empty repository.
func NewRPMSource(t *testing.T) *RPMSource {
	t.Helper()
	tier.Programs(t, "dnf", "createrepo_c", "rpmbuild", "rpmsign", "gpg")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &RPMSource{t: t, Host: ln.Addr().String(), Dir: t.TempDir(), Payload: "w0.gzdio", index: createrepo, agents: map[string][]string{}}
	s.Sh("mkdir www")
	s.NewKey()
	s.Sh("gpg --homedir $gpg --batch --armor --export > key.asc")
	require.NoError(t, os.WriteFile(filepath.Join(s.Dir, "www", "mirrors"), []byte("http://"+s.Host+"/\n"), 0o644))
	files := http.FileServer(http.Dir(filepath.Join(s.Dir, "www")))
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.agents[r.URL.Path] = append(s.agents[r.URL.Path], r.UserAgent())
		during, token := s.during, s.token
		s.mu.Unlock()
		if token != "" && r.URL.RawQuery != token {
			http.Error(w, "no valid token", http.StatusForbidden)
			return
		}
		files.ServeHTTP(w, r)
		if during != nil {
			during(r.URL.Path)
		}
	}), ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return s
}

const createrepo = "createrepo_c --quiet --update www"

// LikeSUSE gives the repository SUSE's further kinds of metadata, and checksums of the given kind.
func (s *RPMSource) LikeSUSE(checksum string) *RPMSource {
	s.index = "rm -rf www/repodata; " + createrepo + " --checksum " + checksum + `
for kind in susedata susedata.de deltainfo; do
  echo "<${kind%.*}/>" > $kind.xml
  modifyrepo_c --checksum ` + checksum + ` --mdtype $kind $kind.xml www/repodata
done`
	return s
}

// LikeAmazon has the list of mirrors name a repository that lies four directories below its packages.
func (s *RPMSource) LikeAmazon() *RPMSource {
	s.Sh("mkdir -p www/core/guids/1/noarch; ln -s $PWD/www/repodata www/core/guids/1/noarch; echo http://" + s.Host + "/core/guids/1/noarch/ > www/mirrors")
	s.index = createrepo + " --location-prefix ../../../../"
	return s
}

// RequireToken refuses requests that have another query, as SUSE's customer center does.
func (s *RPMSource) RequireToken(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = token
}

// NewKey generates the key that Publish signs with.
func (s *RPMSource) NewKey() {
	s.t.Helper()
	s.gpg = newGPGHome(s.t)
	s.Sh("gpg --homedir $gpg --batch --passphrase '' --quick-gen-key test@example.invalid rsa2048 sign never")
}

// Use makes the repository the only one of a machine, for dnf and zypper.
func (s *RPMSource) Use(r *PrivateRoot) {
	s.t.Helper()
	key, err := os.ReadFile(filepath.Join(s.Dir, "key.asc"))
	require.NoError(s.t, err)
	r.Write("/etc/test.asc", string(key), 0o644)
	r.Write("/etc/zypp/repos.d/test.repo", "[test]\nname=test\nbaseurl=http://"+s.Host+"/\ngpgkey=file:///etc/test.asc\nautorefresh=0\n", 0o644)
	r.Write("/etc/yum.repos.d/test.repo", "[test]\nname=test\nmirrorlist=http://"+s.Host+"/mirrors\ngpgkey=file:///etc/test.asc\n"+
		"gpgcheck=1\nrepo_gpgcheck=1\nmetadata_expire=0\n", 0o644)
}

// Sh runs a script in the directory of the repository. $gpg is the GnuPG home that holds the repository's key.
func (s *RPMSource) Sh(script string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = s.Dir
	cmd.Env = append(os.Environ(), "gpg="+s.gpg)
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s", out)
}

// Publish adds a version of packages with random content of the given sizes, and replaces the
// index. Older packages stay.
func (s *RPMSource) Publish(version string, sizes map[string]int) {
	s.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		content := make([]byte, sizes[name])
		_, _ = rand.Read(content)
		s.BuildFile(name, version, content)
	}
	s.Index()
}

// BuildFile is Build for a package with one file.
func (s *RPMSource) BuildFile(name, version string, content []byte) {
	s.t.Helper()
	files := s.t.TempDir()
	require.NoError(s.t, os.WriteFile(filepath.Join(files, "data-"+version), content, 0o644))
	s.Build(name, version, files)
}

// Build adds a signed package, which installs the files of a directory below /usr/share/NAME.
func (s *RPMSource) Build(name, version, files string) {
	s.t.Helper()
	spec := fmt.Sprintf("Name: %[1]s\nVersion: %[2]s\nRelease: 1\nSummary: a test\nLicense: none\nBuildArch: noarch\nAutoReqProv: no\n%[4]s%%description\n"+
		"%%install\nmkdir -p %%{buildroot}/usr/share/%[1]s\ncp -a %[3]s/* %%{buildroot}/usr/share/%[1]s\n%%files\n/usr/share/%[1]s\n", name, version, files, s.Preamble[name])
	require.NoError(s.t, os.WriteFile(filepath.Join(s.Dir, "spec"), []byte(spec+"%changelog\n"+s.Changelog), 0o644))
	s.Sh(`rpmbuild -bb --quiet --define "_topdir $PWD/build" --define "_rpmdir $PWD/www" --define "__os_install_post %{nil}" --define "_binary_payload ` + s.Payload + `" \
  --define "_binaries_in_noarch_packages_terminate_build 0" --define "_build_id_links none" --define '_build_name_fmt %%{NAME}-%%{VERSION}-1.noarch.rpm' spec`)
	s.Sh(`rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_path $gpg" --define "_gpg_name test@example.invalid" www` + s.RPM(name, version))
}

// Index replaces the index.
func (s *RPMSource) Index() {
	s.t.Helper()
	s.Sh(s.index + `
gpg --homedir $gpg --batch --yes --armor --detach-sign www/repodata/repomd.xml`)
}

// RPM returns the URL path of a package.
func (s *RPMSource) RPM(name, version string) string {
	return "/" + name + "-" + version + "-1.noarch.rpm"
}

// Requests returns the user agents that have fetched the files whose path contains text.
func (s *RPMSource) Requests(text string) (agents []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(s.agents)) {
		if strings.Contains(path, text) {
			agents = append(agents, s.agents[path]...)
		}
	}
	return agents
}

// OnRequest calls f for each request. The client receives the end of the file only after f returns.
func (s *RPMSource) OnRequest(f func(path string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.during = f
}

// Primary returns the list of packages.
func (s *RPMSource) Primary() string {
	s.t.Helper()
	found, err := filepath.Glob(filepath.Join(s.Dir, "www/repodata/*-primary.xml.*"))
	require.NoError(s.t, err)
	require.Len(s.t, found, 1)
	return found[0]
}
