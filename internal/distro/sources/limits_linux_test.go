//go:build !race

package sources

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/distro/rpmfile"
	"redflag/internal/distro/sources/changelog"
	"redflag/internal/distro/sources/repomd"
	"redflag/internal/testing/tier"
)

const (
	memoryCap = 512_000_000
	hugeEntry = 100_000_000
	// debianMain is the size of Debian 12's main list for amd64, unpacked.
	debianMain = 50_000_000
)

// underCap runs a test in a process of its own, which the kernel refuses more than memoryCap.
func underCap(t *testing.T, test func()) {
	t.Helper()
	const child = "REDFLAG_TEST_CAPPED"
	if os.Getenv(child) != "" {
		require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryCap, Max: memoryCap}))
		test()
		return
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), child+"=1", "GOMAXPROCS=2") // the stacks of threads count too
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%.3000s", out)
	require.Contains(t, string(out), "--- PASS: "+t.Name())
	used, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage)
	require.True(t, ok)
	t.Logf("%.2f s of CPU, %d MiB", (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds(), used.Maxrss>>10)
}

// repeated returns head, and then part as often as it takes to fill size bytes.
func repeated(head, part string, size int) io.Reader {
	block := strings.Repeat(part, 100_000/len(part)+1)
	all := []io.Reader{strings.NewReader(head)}
	for range size/len(block) + 1 {
		all = append(all, strings.NewReader(block))
	}
	return io.MultiReader(all...)
}

// debMember returns the start of a member of a Debian package, up to the content of its only file.
func debMember(t *testing.T, member, file string, size int) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, tar.NewWriter(&b).WriteHeader(&tar.Header{Name: file, Size: int64(size)}))
	return fmt.Sprintf("%-48s%-10d`\n%s", member, b.Len()+size, &b)
}

const (
	rpmEntry = `<package type="rpm"><name>a</name><arch>x86_64</arch><version epoch="0" ver="1.2" rel="3.el9"/>
<checksum type="sha256" pkgid="YES">2c26b46b68ffc68ff99b453c1d30413413422d706483bfa0f98a5e886266e7ae</checksum><summary>A library</summary>
<size package="5" installed="6" archive="7"/><location href="Packages/a.rpm"/><format><rpm:requires><rpm:entry name="libc.so.6"/></rpm:requires></format></package>`
	rpmAdvisory = `<update type="security"><title>Update for a</title><references><reference type="cve" id="CVE-2026-0001"/></references>
<pkglist><collection><package name="a" arch="x86_64" epoch="0" version="1.2" release="3.el9"/></collection></pkglist></update>`
)

func TestHugeEntriesAreRefused(t *testing.T) {
	debList := func(r io.Reader) error { return readList(r, func(Package) {}) }
	release := func(r io.Reader) error { _, err := ReadRelease(r); return err }
	signature := func(r io.Reader) error { _, err := readSigned(r); return err }
	index := func(r io.Reader) error { _, err := repomd.ReadIndex(r); return err }
	primary := func(r io.Reader) error { return repomd.Packages(r, func(repomd.Package) {}) }
	advisories := func(r io.Reader) error { return repomd.Advisories(r, func(*repomd.Advisory) {}) }
	kept := func(r io.Reader) error {
		repo := repository{advisories: map[[2]string][]advice{}}
		return repo.readAdvisories(io.MultiReader(r, strings.NewReader("</updates>")), map[string]bool{"a": true})
	}
	debLog := func(r io.Reader) error {
		log, err := changelog.ReadDeb(r)
		if err != nil {
			return err
		}
		return errors.New(log.DebFixes("1").Incomplete)
	}
	const control = "Package: a\nVersion: 2\nArchitecture: all\n"
	logStart := "!<arch>\n" + debMember(t, "control.tar", "control", len(control)) + control +
		debMember(t, "data.tar", "usr/share/doc/a/changelog.Debian", hugeEntry) + "a (2) stable; urgency=low\n"
	rpmStart := binary.BigEndian.AppendUint32(append(append([]byte(rpmfile.Magic), make([]byte, 92)...), 0x8e, 0xad, 0xe8, 1, 0, 0, 0, 0, 0, 0, 0, 0), hugeEntry)
	for name, c := range map[string]struct {
		read              func(io.Reader) error
		head, part, limit string
	}{
		"Packages, many lines":  {debList, "Package: a\n", "Depends: " + strings.Repeat("a,", 500) + "a\n", "4.0 MiB"},
		"Packages, one line":    {debList, "Depends: ", "a,", "4.0 MiB"},
		"Release, many lines":   {release, "SHA256:\n", " " + strings.Repeat("a", 64) + " 1 Packages\n", "16.0 MiB"},
		"Release, one line":     {release, "Origin: ", "a", "4.0 MiB"},
		"signature":             {signature, "", "a", "16.0 MiB"},
		"repomd":                {index, "<repomd>", "<data/>", "1.0 MiB"},
		"primary, one text":     {primary, "<package><name>", "a", "2.0 MiB"},
		"primary, many texts":   {primary, "<package>", "<file>" + strings.Repeat("a", 1000) + "</file>", "16.0 MiB"},
		"primary, one tag":      {primary, "<package ", `a="" `, "2.0 MiB"},
		"primary, namespaces":   {primary, "<package>", "<a " + strings.Repeat(`xmlns:a="" `, 1000) + ">", "64 attributes"},
		"primary, nesting":      {primary, "", "<a><package/>", "16 levels"},
		"updateinfo, packages":  {advisories, "<update><pkglist><collection>", "<package/>", "200000 elements"},
		"control file":          {debLog, "!<arch>\n" + debMember(t, "control.tar", "control", hugeEntry), "A: a\n", "1.0 MiB"},
		"changelog, many lines": {debLog, logStart, "  * " + strings.Repeat("A change. ", 7) + "\n", "32.0 MiB"},
		"changelog, one line":   {debLog, logStart, "a", "64.0 KiB"},
		"changelog, many CVEs":  {debLog, logStart, "  * CVE-2026-0001\n", "20000 CVEs"},
		"changelog of an RPM":   {new(changelog.Log).ReadRPM, string(rpmStart), "a", "32.0 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			underCap(t, func() {
				require.ErrorContains(t, c.read(repeated(c.head, c.part, hugeEntry)), "exceeds the limit of "+c.limit)
			})
		})
	}
	t.Run("advisories that are all needed", func(t *testing.T) {
		tier.Release(t, "reads 500 MB of XML")
		long := strings.Replace(rpmAdvisory, "Update", strings.Repeat("a", 1<<20), 1)
		underCap(t, func() {
			require.ErrorContains(t, kept(repeated("<updates>", long, 10*debianMain)), "exceeds the limit of 128.0 MiB")
		})
	})
}

// The long form reads ten times Debian's main list. The form for CI is still larger than any limit for one entry.
func TestLongListsAreStreamed(t *testing.T) {
	size, entries := tier.Size(debianMain/10, debianMain*4/10, 10*debianMain), 0
	for name, c := range map[string]struct {
		part string
		read func(io.Reader) error
	}{
		"Packages":   {strings.SplitAfter(list, "\n\n")[0], func(r io.Reader) error { return readList(r, func(Package) { entries++ }) }},
		"primary":    {rpmEntry, func(r io.Reader) error { return repomd.Packages(r, func(repomd.Package) { entries++ }) }},
		"updateinfo": {rpmAdvisory, func(r io.Reader) error { return repomd.Advisories(r, func(*repomd.Advisory) { entries++ }) }},
	} {
		t.Run(name, func(t *testing.T) {
			underCap(t, func() {
				require.NoError(t, c.read(repeated("", c.part, size)))
				require.GreaterOrEqual(t, entries, size/len(c.part))
			})
		})
	}
}
