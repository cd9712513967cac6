package apt

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/packages/lists"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources"
)

// longestUpdate is how long apt-get update may go on after its last download.
const longestUpdate = time.Hour

// Lists implements packages.Scanner.
func (m *Manager) Lists(ctx context.Context) (all []lists.Source, err error) {
	const format = "$(BASE_URI)\t$(METAKEY)\t$(FILENAME)\t$(RELEASE)\t$(SOURCESENTRY)"
	out, err := process.Ask(ctx, process.Question{Argv: m.call("indextargets", "--no-release-info", "--format", format, "Created-By: Packages")})
	codename := m.Codename()
	for line := range strings.Lines(out) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 5 || strings.Contains(f[1], "binary-all/") { // sources have that list besides the others, if at all
			continue
		}
		s, address := readList(f[1], f[2], codename), secreturl.Redact(resolve(f[0]))
		s.Name, s.URLs, s.Fixed = nameOf(address, f[3], f[4]), []string{address}, lists.Snapshot.MatchString(address)
		s.Root = rootOf(address, f[3])
		configured := secreturl.Redact(f[0])
		s.Mentions = []string{configured, rootOf(configured, f[3]) + " " + f[3] + " "}
		i := slices.IndexFunc(all, func(o lists.Source) bool { return o.URLs[0] == address })
		if i < 0 {
			all = append(all, s)
			continue
		}
		if s.Checked.IsZero() {
			all[i].Checked = s.Checked
		}
		if s.Published.After(all[i].Published) {
			all[i].Published = s.Published
		}
	}
	return all, err
}

// rootOf returns the address in a source's line, from the directory of its index. The suite of a flat source is a path.
func rootOf(address, suite string) string {
	if root, _, ok := strings.Cut(address, "/dists/"); ok {
		return root
	}
	return strings.TrimSuffix(strings.TrimSuffix(address, suite), "/")
}

// nameOf names a source by its host, its suite and the line that configures it. Its path may contain a token.
func nameOf(address, suite, entry string) string {
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		return u.Host + " " + suite + " (" + filepath.Base(entry) + ")"
	}
	return address
}

// findList returns the paths of the list that apt calls file, which may be compressed, and of its index.
// Each is empty if it is missing.
func findList(file string) (list, index string) {
	entries, _ := os.ReadDir(filepath.Dir(file))
	for _, e := range entries {
		path := filepath.Join(filepath.Dir(file), e.Name())
		if strings.TrimSuffix(path, filepath.Ext(path)) == file || path == file {
			list = path
		}
		if strings.HasSuffix(path, "Release") && strings.HasPrefix(file, prefixOf(path)) && len(path) > len(index) {
			index = path
		}
	}
	return list, index
}

// replacedList returns the list that apt has fetched instead of file because it is for a better variant of the
// architecture, or "".
func replacedList(file string) string {
	entries, _ := os.ReadDir(filepath.Dir(file))
	plain := func(name string) string {
		at := max(0, strings.LastIndex(name, "_binary-"))
		return name[:at] + variant.ReplaceAllString(name[at:], "$1")
	}
	for _, e := range entries {
		if strings.HasPrefix(plain(e.Name()), plain(filepath.Base(file))) {
			return filepath.Join(filepath.Dir(file), e.Name())
		}
	}
	return ""
}

// readList describes the list of packages that an index calls name, and that apt keeps in file.
func readList(name, file, codename string) (s lists.Source) {
	list, index := findList(file)
	if list == "" && strings.Contains(name, "binary-") {
		list = replacedList(file)
	}
	release, err := readRelease(index)
	if err != nil { // apt uses a trusted source without an index
		return lists.Source{Checked: checked(list)}
	}
	s.Publisher = release.Origin
	s.Missed = missed(index)
	if !sources.OtherRelease(release.Origin, release.Codename, codename) {
		s.Security = strings.Contains(strings.ToLower(release.Label+" "+release.Suite), "security")
		s.NeedsSecurity = release.Origin == "Ubuntu" || (release.Origin == "Debian" && strings.HasSuffix(release.Suite, "stable") && release.Suite != "unstable")
	}
	if info, err := os.Stat(list); err == nil { // an index is signed again and again even if its lists stay the same
		if s.Published = release.Date; s.Security && info.ModTime().Before(s.Published) {
			s.Published = info.ModTime()
		}
	} else if !s.Security {
		s.Published = release.Date
	}
	if list != "" || !release.HasPackages(name) {
		s.Checked = checked(index)
	}
	return s
}

func readRelease(path string) (*sources.Release, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return sources.ReadRelease(f)
}

// checked returns when a source last confirmed a file among apt's lists, or zero without the file. Its time of
// modification is the server's, but apt sets its mode after each successful check. Copying a machine's image
// does that too, and keeps the time of the directory to which each update writes.
func checked(path string) time.Time {
	at := statusChanged(path)
	if partial, err := os.Stat(filepath.Join(filepath.Dir(path), "partial")); err == nil && at.Sub(partial.ModTime()) > longestUpdate {
		return partial.ModTime()
	}
	return at
}

// missed reports whether the last update has not confirmed an index. See checked. apt leaves no trace when it confirms
// one that is called Release.
func missed(index string) bool {
	partial, err := os.Stat(filepath.Join(filepath.Dir(index), "partial"))
	if err != nil || !strings.HasSuffix(index, "InRelease") {
		return false
	}
	mayBeRunning := time.Since(partial.ModTime()).Abs() < time.Minute
	return !mayBeRunning && partial.ModTime().Sub(statusChanged(index)) > longestUpdate
}
