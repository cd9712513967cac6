//go:build linux

package harness

import (
	"cmp"
	"context"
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

// AptSource is a signed package source that the test serves over HTTP.
type AptSource struct {
	// Label is that of the next index. Without one, it is a source of security updates.
	Label string
	// Origin is the publisher that the next index names, if any.
	Origin string
	// Suite is that of the next index. Without one, it is stable.
	Suite string
	// Date is that of the next index, for a test with a Calendar. Without one, it is the present.
	Date time.Time
	// Compress has the options of dpkg-deb for the packages of Replace; "" for xz.
	Compress string

	t    *testing.T
	Host string // with the port
	dir  string
	Key  string // path of the public key
	gpg  string // home of gpg with the key that signs

	stamp time.Time // of the newest index

	mu     sync.Mutex
	agents map[string][]string // user agents of the requests for each path
}

// NewAptSource serves an empty source. Everybody may read the test's files: apt downloads
// as another user.
func NewAptSource(t *testing.T, ln net.Listener) *AptSource {
	t.Helper()
	tier.Programs(t, "apt-get", "apt-ftparchive", "dpkg-deb", "gpg")
	s := &AptSource{t: t, Host: ln.Addr().String(), dir: t.TempDir(), stamp: time.Now().Add(-24 * time.Hour), agents: map[string][]string{}}
	s.Key = filepath.Join(s.dir, "key.gpg")
	s.NewKey()
	s.Sh("mkdir -p www/pool www/dists/stable/main/binary-all/by-hash/SHA256 && gpg --homedir $gpg --batch --export > key.gpg")
	files := http.FileServer(http.Dir(filepath.Join(s.dir, "www")))
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		s.agents[r.URL.Path] = append(s.agents[r.URL.Path], r.UserAgent())
		s.mu.Unlock()
		files.ServeHTTP(w, r)
	}), ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return s
}

// NewKey generates the key that Index signs with.
func (s *AptSource) NewKey() {
	s.t.Helper()
	s.gpg = newGPGHome(s.t)
	s.Sh("gpg --homedir $gpg --batch --passphrase '' --quick-gen-key test@example.invalid ed25519 sign never")
}

// newGPGHome returns a new directory for a key. One for each key, because gpg's agent, when its
// directory disappears, removes the socket of the next agent there.
func newGPGHome(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Chmod(dir, 0o700))
	return dir
}

// Sh runs a script in the directory of the source. $gpg is the GnuPG home that holds the source's key.
func (s *AptSource) Sh(script string) {
	s.t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "gpg="+s.gpg)
	out, err := cmd.CombinedOutput()
	require.NoError(s.t, err, "%s", out)
}

// Publish adds a version of packages with random content of the given sizes, and signs new
// indexes. Older versions stay.
func (s *AptSource) Publish(version string, sizes map[string]int) (bytes int64) {
	s.t.Helper()
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		dir := filepath.Join(s.t.TempDir(), name)
		require.NoError(s.t, os.MkdirAll(filepath.Join(dir, "DEBIAN"), 0o755))
		require.NoError(s.t, os.MkdirAll(filepath.Join(dir, "usr/share", name), 0o755))
		control := fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n", name, version)
		require.NoError(s.t, os.WriteFile(filepath.Join(dir, "DEBIAN/control"), []byte(control), 0o644))
		content := make([]byte, sizes[name])
		_, _ = rand.Read(content)
		require.NoError(s.t, os.WriteFile(filepath.Join(dir, "usr/share", name, "data"), content, 0o644))
		path := s.Pool(name, version)
		s.Sh("dpkg-deb -Znone --root-owner-group --build " + dir + " " + path)
		st, err := os.Stat(path)
		require.NoError(s.t, err)
		bytes += st.Size()
	}
	s.Index()
	return bytes
}

// Replace publishes a package as Debian does: with xz, and in place of its earlier version. It returns the size of
// the file. files has the contents by path.
func (s *AptSource) Replace(name, version string, files map[string][]byte) int64 {
	s.t.Helper()
	dir, files := s.t.TempDir(), maps.Clone(files)
	files["DEBIAN/control"] = fmt.Appendf(nil, "Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n", name, version)
	for path, content := range files {
		require.NoError(s.t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o755))
		require.NoError(s.t, os.WriteFile(filepath.Join(dir, path), content, 0o644))
	}
	s.Sh("rm -f www/pool/" + name + "_*; dpkg-deb " + cmp.Or(s.Compress, "-Zxz") + " --root-owner-group --build " + dir + " " + s.Pool(name, version))
	s.Index()
	return Must(os.Stat(s.Pool(name, version))).Size()
}

// Index signs new indexes of the packages in the pool.
func (s *AptSource) Index() {
	s.t.Helper()
	date := cmp.Or(s.Date, time.Now()).UTC().Format(time.RFC1123)
	suite := cmp.Or(s.Suite, "stable")
	s.Sh(`cd www
suite=` + suite + `
d=dists/$suite/main/binary-all
mkdir -p $d/by-hash/SHA256
apt-ftparchive packages pool > $d/Packages
gzip -kf $d/Packages
for f in $d/Packages*; do cp $f $d/by-hash/SHA256/$(sha256sum $f | cut -d' ' -f1); done
o="-o APT::FTPArchive::Release"
apt-ftparchive $o::Label=` + cmp.Or(s.Label, "Test-Security") + ` $o::Suite=$suite $o::Codename=$suite $o::Architectures=all $o::Components=main $o::Acquire-By-Hash=yes \
  $o::Origin='` + s.Origin + `' $o::Date='` + date + `' -o APT::FTPArchive::MD5=false -o APT::FTPArchive::SHA1=false -o APT::FTPArchive::SHA512=false release dists/$suite > ../Release
gpg --homedir $gpg --batch --yes --clearsign -o ../InRelease ../Release
mv ../InRelease dists/$suite/InRelease`)
	// apt asks for a newer index by its time in seconds, and a test can make two in one second.
	s.stamp = s.stamp.Add(time.Minute)
	require.NoError(s.t, os.Chtimes(filepath.Join(s.dir, "www/dists", suite, "InRelease"), s.stamp, s.stamp))
}

// Pool returns the path of a package file.
func (s *AptSource) Pool(name, version string) string {
	return filepath.Join(s.dir, "www", "pool", name+"_"+version+"_all.deb")
}

// Requests returns the user agents that have fetched a version of a package.
func (s *AptSource) Requests(name, version string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.agents["/pool/"+filepath.Base(s.Pool(name, version))])
}

// ListRequests returns the user agents that have fetched a list of packages.
func (s *AptSource) ListRequests() (agents []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for path, all := range s.agents {
		if strings.Contains(path, "/binary-all/") {
			agents = append(agents, all...)
		}
	}
	return agents
}

// Line returns the source as a line of sources.list.
func (s *AptSource) Line(key string) string {
	return fmt.Sprintf("deb [signed-by=%s] http://%s stable main", key, s.Host)
}

// AptRoot is a directory that apt and dpkg treat as the root of a machine.
type AptRoot struct {
	Dir string
	on  Runner
}

// NewAptRoot makes a machine that has version 1.0 of the packages. Its apt starts method
// instead of its own transport; empty for its own.
func NewAptRoot(t *testing.T, on Runner, s *AptSource, method string, packages []string) AptRoot {
	t.Helper()
	a := AptRoot{Dir: t.TempDir(), on: on}
	write := func(name, content string) {
		path := filepath.Join(a.Dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o755))
	}
	for _, dir := range []string{
		"etc/apt/apt.conf.d", "etc/apt/preferences.d", "etc/apt/sources.list.d", "etc/apt/trusted.gpg.d", "var/lib/apt/lists/partial",
		"var/cache/apt/archives/partial", "var/lib/dpkg/updates", "var/lib/dpkg/triggers", "var/log/apt",
	} {
		require.NoError(t, os.MkdirAll(filepath.Join(a.Dir, dir), 0o755))
	}
	var status strings.Builder
	for _, name := range packages {
		status.WriteString("Package: " + name + "\nStatus: install ok installed\nVersion: 1.0\nArchitecture: all\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n\n")
		write("var/lib/dpkg/info/"+name+".list", "/.\n")
	}
	write("var/lib/dpkg/status", status.String())
	write("etc/apt/sources.list", s.Line(s.Key)+"\n")
	conf := strings.ReplaceAll(`Dir "ROOT";
Dir::State::status "ROOT/var/lib/dpkg/status";
Dir::Bin::Methods "/usr/lib/apt/methods";
Dir::Bin::dpkg "/usr/bin/dpkg";
DPkg::Options { "--root=ROOT"; "--force-unsafe-io"; };
APT::Sandbox::User "root";
Acquire::Languages "none";
#clear DPkg::Pre-Install-Pkgs;
#clear DPkg::Post-Invoke;
#clear APT::Update::Post-Invoke;
`, "ROOT", a.Dir)
	if method != "" {
		// The transport asks apt about the sources, and does not pass APT_CONFIG on.
		for _, program := range []string{"apt-get", "apt-cache"} {
			write("bin/"+program, "#!/bin/sh\nAPT_CONFIG="+a.Dir+"/apt.conf exec /usr/bin/"+program+" \"$@\"\n")
		}
		write("method", "#!/bin/sh\nPATH="+a.Dir+"/bin:$PATH exec "+method+"\n")
		conf += fmt.Sprintf("Dir::Bin::Methods::http %q;\n", filepath.Join(a.Dir, "method"))
	}
	write("apt.conf", conf)
	return a
}

// Apt runs apt-get on the machine.
func (a AptRoot) Apt(ctx context.Context, args ...string) error {
	cmd := CommandOn(ctx, a.on, "apt-get", append([]string{"-qy"}, args...)...)
	cmd.Dir = a.Dir // for apt-get download
	cmd.Env = append(os.Environ(), "APT_CONFIG="+filepath.Join(a.Dir, "apt.conf"), "DEBIAN_FRONTEND=noninteractive")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("apt-get %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Installed returns the packages of the machine with their versions.
func (a AptRoot) Installed(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("dpkg-query", "--admindir="+filepath.Join(a.Dir, "var/lib/dpkg"), "--show").CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}
