//go:build linux

package network

import (
	"crypto/md5"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

const (
	// On 22 of the monthDays, securityEntries of the security list change. The day after them is a point release.
	monthDays, securityChanges = 30, 22
	securityEntries            = 14
	pointDay, pointEntries     = monthDays + 1, 2023
)

// archive is a Debian server with its updates, and its sources as they were on each day of a month.
type archive struct {
	t      *testing.T
	dir    string // what testdata/debian.sh has made
	gpg    string
	suites []string // as ARCHIVE/SUITE
	// updates has each package that the server lacks, as NAME=VERSION.
	updates []string
	// indexes has the InRelease of each suite, by day.
	indexes map[string][]signedIndex
}

type signedIndex struct {
	text     string
	modified time.Time
}

func newArchive(t *testing.T) *archive {
	t.Helper()
	a := &archive{t: t, dir: t.TempDir(), gpg: t.TempDir(), indexes: map[string][]signedIndex{}}
	var installed []string
	old, _ := serverUpdates(t)
	for _, p := range old {
		installed = append(installed, p.Name+"="+p.Version)
	}
	a.sh(harness.Must(filepath.Abs("testdata/debian.sh"))+` "$@"`, installed...)
	a.updates = strings.Fields(a.sh(`for deb in new/*; do dpkg-deb --show --showformat='${Package}=${Version} ' $deb; done`))
	a.suites = strings.Fields(a.sh(`cd lists; echo */*`))
	// Debian signs with two keys of this size.
	a.sh(`chmod 700 $1; mkdir by-hash pool
		for key in one two; do gpg -q --homedir $1 --batch --passphrase '' --quick-gen-key $key@example.invalid rsa4096 sign never; done
		gpg -q --homedir $1 --export >root/etc/apt/keyrings/test.gpg
		for deb in old/* new/*; do ln $deb pool/$(basename $deb | sed 's/_[0-9]*%3a/_/'); done`, a.gpg)
	for _, suite := range a.suites {
		a.makeDays(suite)
	}
	return a
}

func (a *archive) sh(script string, args ...string) string {
	a.t.Helper()
	return shell(a.t, a.dir, script, args...)
}

func (a *archive) read(elem ...string) string {
	return string(harness.Must(os.ReadFile(filepath.Join(append([]string{a.dir}, elem...)...))))
}

// makeDays begins with the real list of a suite, and goes back in time.
func (a *archive) makeDays(suite string) {
	a.t.Helper()
	security, stable := strings.HasSuffix(suite, "-security"), !strings.Contains(path.Base(suite), "-")
	_, release, _ := strings.Cut(a.read("lists", suite, "InRelease"), "\n\n")
	release, _, _ = strings.Cut(release, "-----BEGIN PGP SIGNATURE")
	entries := strings.SplitAfter(a.read("lists", suite, "Packages"), "\n\n")
	release = a.withList(release, a.read("lists", suite, "Packages"), a.read("lists", suite, "Packages.xz"))
	days, pending := make([]signedIndex, pointDay+1), a.sourcesOfUpdates(entries)
	for day := pointDay; day >= 0; day-- {
		switch next := day + 1; {
		case stable && next == pointDay:
			release = a.earlier(release, a.change(entries, pointEntries, day), "-1") // nobody pays for this file
		case stable && next < pointDay:
			days[day] = days[next]
			continue
		case security && next <= monthDays && next*securityChanges/monthDays != day*securityChanges/monthDays:
			if len(pending) > 0 {
				entries = slices.DeleteFunc(entries, func(e string) bool { return sourceOf(e) == pending[0] })
				pending = pending[1:]
			}
			release = a.earlier(release, a.change(entries, securityEntries, day), "-6")
		}
		days[day] = a.sign(release, time.Now().Add(time.Duration(day-pointDay-1)*time.Hour))
	}
	a.indexes[suite] = days
}

func field(entry, name string) string {
	_, rest, _ := strings.Cut("\n"+entry, "\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// sourceOf names the upload of which an entry is a part.
func sourceOf(entry string) string {
	return path.Dir(field(entry, "Filename")) + " " + field(entry, "Version")
}

// sourcesOfUpdates returns the uploads among entries that the server lacks.
func (a *archive) sourcesOfUpdates(entries []string) (uploads []string) {
	for _, e := range entries {
		if slices.Contains(a.updates, field(e, "Package")+"="+field(e, "Version")) && !slices.Contains(uploads, sourceOf(e)) {
			uploads = append(uploads, sourceOf(e))
		}
	}
	return uploads
}

var (
	checksum   = regexp.MustCompile(`\b([0-9a-f]{32}|[0-9a-f]{64})\b`)
	versions   = regexp.MustCompile(`(?m)^(Version: .*|Filename: [^_]*_[^_]*)`)
	fileSums   = regexp.MustCompile(`(?m)^(MD5sum|SHA256): .*`)
	fileSize   = regexp.MustCompile(`(?m)^(Size: \d*)\d{3}$`)
	dates      = regexp.MustCompile(`(?m)^(Date|Valid-Until): .*\n`)
	filesOfAll = regexp.MustCompile(`(?m)^ .* main/.*$`)
)

func otherSums(text string) string {
	return checksum.ReplaceAllStringFunc(text, func(sum string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(rand.Text())))[:len(sum)] })
}

// change gives some entries an earlier version with another file, and returns the list. It leaves out the server's packages.
func (a *archive) change(entries []string, count, day int) string {
	status := "\n" + a.read("root/var/lib/dpkg/status")
	for i, step := day, len(entries)/count; count > 0; i += step {
		e := &entries[i%(len(entries)-1)]
		if name := field(*e, "Package"); strings.Contains(status, "\nPackage: "+name+"\n") || strings.HasPrefix(name, "linux-image") {
			i++
			continue
		}
		*e = fileSums.ReplaceAllStringFunc(versions.ReplaceAllString(*e, "$0~1"), otherSums)
		*e = fileSize.ReplaceAllString(*e, fmt.Sprintf("${1}%03d", i%1000))
		count--
	}
	return strings.Join(entries, "")
}

// earlier returns an index for another list. The lists of all architectures change together.
func (a *archive) earlier(release, list, level string) string {
	a.t.Helper()
	require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, "list"), []byte(list), 0o600))
	a.sh(`xz -f $1 list`, level)
	return a.withList(filesOfAll.ReplaceAllStringFunc(release, otherSums), list, a.read("list.xz"))
}

// withList makes an index name a list, which the archive then serves.
func (a *archive) withList(release, list, packed string) string {
	a.t.Helper()
	for form, file := range map[string]string{"": list, ".xz": packed} {
		for _, sum := range []string{fmt.Sprintf("%x", sha256.Sum256([]byte(file))), fmt.Sprintf("%x", md5.Sum([]byte(file)))} {
			line := regexp.MustCompile(fmt.Sprintf(`(?m)^ [0-9a-f]{%d} +\d+ (main/binary-%s/Packages%s)$`, len(sum), runtime.GOARCH, form))
			release = line.ReplaceAllString(release, fmt.Sprintf(" %s %8d $1", sum, len(file)))
		}
	}
	require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, "by-hash", fmt.Sprintf("%x", sha256.Sum256([]byte(packed)))), []byte(packed), 0o600))
	return release
}

func (a *archive) sign(release string, at time.Time) signedIndex {
	a.t.Helper()
	release = "Date: " + at.UTC().Format(time.RFC1123) + "\nValid-Until: " + at.UTC().AddDate(0, 0, 7).Format(time.RFC1123) + "\n" + dates.ReplaceAllString(release, "")
	require.NoError(a.t, os.WriteFile(filepath.Join(a.dir, "Release"), []byte(release), 0o600))
	return signedIndex{a.sh(`gpg -q --homedir $1 --batch -u one@ -u two@ --clearsign <Release`, a.gpg) + "\n", at}
}

// origin serves an archive as it was on one day.
type origin struct {
	*archive
	address string
	day     atomic.Int32
	// dropped says that it has no earlier versions of packages.
	dropped atomic.Bool
}

func (a *archive) serve(t *testing.T, on *netlab.Host) *origin {
	t.Helper()
	o := &origin{archive: a}
	o.address = serveOn(t, on, o)
	return o
}

// serveOn starts a web server on a host, and returns its address.
func serveOn(t *testing.T, on *netlab.Host, handler http.Handler) string {
	t.Helper()
	address := on.IP + ":8080"
	ln := harness.Listen(t, on, address)
	srv := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = srv.Serve(ln) }()
	t.Cleanup(func() { _ = srv.Close() })
	return address
}

// ServeHTTP implements http.Handler.
func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	folder, name := path.Split(r.URL.Path)
	switch days := o.indexes[strings.Trim(strings.Replace(folder, "/dists/", "/", 1), "/")]; {
	case name == "InRelease" && days != nil:
		index := days[o.day.Load()]
		http.ServeContent(w, r, name, index.modified, strings.NewReader(index.text))
	case strings.Contains(folder, "/by-hash/"):
		http.ServeFile(w, r, filepath.Join(o.dir, "by-hash", name))
	case o.dropped.Load() && !slices.ContainsFunc(o.updates, func(update string) bool { return isFileOf(name, update) }):
		http.NotFound(w, r)
	default:
		http.ServeFile(w, r, filepath.Join(o.dir, "pool", name))
	}
}

func isFileOf(file, update string) bool {
	name, version, _ := strings.Cut(update, "=")
	return strings.HasPrefix(file, name+"_"+version[strings.IndexByte(version, ':')+1:]+"_")
}

// sourcesList returns the sources of a machine that has the archive's key at a path.
func (o *origin) sourcesList(key string) (text string) {
	for _, suite := range o.suites {
		text += fmt.Sprintf("deb [signed-by=%s] http://%s/%s %s main\n", key, o.address, path.Dir(suite), path.Base(suite))
	}
	return text
}
