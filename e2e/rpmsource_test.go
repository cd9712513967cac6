//go:build linux

package e2e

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
)

// rpmSource is a repository for dnf, with signed packages and a signed index, that the test
// serves over HTTP. Its list of mirrors is at /mirrors.
type rpmSource struct {
	t    *testing.T
	host string // with the port
	dir  string
	gpg  string // home of gpg with the key that signs
	// preamble has further lines for the specs of new versions, by the names of the packages.
	preamble map[string]string
	// changelog is that of new packages.
	changelog string

	mu     sync.Mutex
	agents map[string][]string // user agents of the requests for each path
	during func(path string)   // see onRequest
}

// newRPMSource serves an empty repository.
func newRPMSource(t *testing.T) *rpmSource {
	t.Helper()
	for _, tool := range []string{"dnf", "createrepo_c", "rpmbuild", "rpmsign", "gpg"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &rpmSource{t: t, host: ln.Addr().String(), dir: t.TempDir(), agents: map[string][]string{}}
	s.sh("mkdir www")
	s.newKey()
	s.sh("gpg --homedir $gpg --batch --armor --export > key.asc")
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "www", "mirrors"), []byte("http://"+s.host+"/\n"), 0o644))
	files := http.FileServer(http.Dir(filepath.Join(s.dir, "www")))
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.agents[r.URL.Path] = append(s.agents[r.URL.Path], r.UserAgent())
		during := s.during
		s.mu.Unlock()
		files.ServeHTTP(w, r)
		if during != nil {
			during(r.URL.Path)
		}
	}), ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return s
}

// newKey makes the key with which publish signs.
func (s *rpmSource) newKey() {
	s.t.Helper()
	s.gpg = newGPGHome(s.t)
	s.sh("gpg --homedir $gpg --batch --passphrase '' --quick-gen-key test@example.invalid rsa2048 sign never")
}

// use makes the repository the only one of a machine, for dnf and zypper.
func (s *rpmSource) use(r *privateRoot) {
	s.t.Helper()
	key, err := os.ReadFile(filepath.Join(s.dir, "key.asc"))
	require.NoError(s.t, err)
	r.write("/etc/test.asc", string(key), 0o644)
	r.write("/etc/zypp/repos.d/test.repo", "[test]\nname=test\nbaseurl=http://"+s.host+"/\ngpgkey=file:///etc/test.asc\nautorefresh=0\n", 0o644)
	r.write("/etc/yum.repos.d/test.repo", "[test]\nname=test\nmirrorlist=http://"+s.host+"/mirrors\ngpgkey=file:///etc/test.asc\n"+
		"gpgcheck=1\nrepo_gpgcheck=1\nmetadata_expire=0\n", 0o644)
}

func (s *rpmSource) sh(script string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "gpg="+s.gpg)
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s", out)
}

// publish adds a version of packages with random content of the given sizes, and replaces the
// index. Older packages stay.
func (s *rpmSource) publish(version string, sizes map[string]int) {
	s.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		content := make([]byte, sizes[name])
		_, _ = rand.Read(content)
		require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "data"), content, 0o644))
		spec := fmt.Sprintf("Name: %[1]s\nVersion: %[2]s\nRelease: 1\nSummary: a test\nLicense: none\nBuildArch: noarch\n%[4]s%%description\n"+
			"%%install\ninstall -D %[3]s/data %%{buildroot}/usr/share/%[1]s/data-%[2]s\n%%files\n/usr/share/%[1]s\n", name, version, s.dir, s.preamble[name])
		require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, "spec"), []byte(spec+"%changelog\n"+s.changelog), 0o644))
		s.sh(`rpmbuild -bb --quiet --define "_topdir $PWD/build" --define "_rpmdir $PWD/www" --define "__os_install_post %{nil}" --define "_binary_payload w0.gzdio" \
  --define '_build_name_fmt %%{NAME}-%%{VERSION}.rpm' spec`)
		s.sh(`rpmsign --addsign --define "__gpg $(command -v gpg)" --define "_gpg_path $gpg" --define "_gpg_name test@example.invalid" www/` + filepath.Base(s.rpm(name, version)))
	}
	s.sh(`createrepo_c --quiet --update www
gpg --homedir $gpg --batch --yes --armor --detach-sign www/repodata/repomd.xml`)
}

func (s *rpmSource) rpm(name, version string) string { return "/" + name + "-" + version + ".rpm" }

// requests returns the user agents that have fetched the files whose path contains text.
func (s *rpmSource) requests(text string) (agents []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(s.agents)) {
		if strings.Contains(path, text) {
			agents = append(agents, s.agents[path]...)
		}
	}
	return agents
}

// onRequest calls f for each request. The client gets the end of the file afterwards.
func (s *rpmSource) onRequest(f func(path string)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.during = f
}

// primary returns the list of packages.
func (s *rpmSource) primary() string {
	s.t.Helper()
	found, err := filepath.Glob(filepath.Join(s.dir, "www/repodata/*-primary.xml.*"))
	require.NoError(s.t, err)
	require.Len(s.t, found, 1)
	return found[0]
}
