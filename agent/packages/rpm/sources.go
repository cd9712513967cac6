package rpm

import (
	"cmp"
	"context"
	"encoding/xml"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources/repomd"
)

const (
	// maxConfig bounds a configuration file and a list of mirrors, in bytes.
	maxConfig = 1 << 20
	// maxMirrors is the number of mirrors of a repository that an agent names to nodes.
	maxMirrors = 8
)

// Folders says where a package manager has its configuration: the directories with .repo files, the
// directories with one file per variable, and a directory with the cached results of mirror lists.
type Folders struct {
	Repos, Vars []string
	// Overrides have .repo files that only change repositories, whose names may be patterns there. A file hides one
	// of the same name in an earlier directory.
	Overrides []string
	Mirrors   string
}

// basearch is $basearch, where that is not the name that Go uses.
var basearch = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}

func nativeArch() string { return cmp.Or(basearch[runtime.GOARCH], runtime.GOARCH) }

// Repository is an enabled repository of a machine.
type Repository struct {
	ID string
	// Keys are the addresses of the keys that sign its packages.
	Keys []string
	// Indexes are the URLs at which it has its index. Those of a metalink or mirrorlist are
	// mirrors that dnf last got from there. They have no password and no query.
	Indexes []string
	// Addresses has an element for each of Indexes that is on a web server.
	Addresses []repomd.Address

	values map[string]string
}

// Value returns a setting of the repository as its .repo file has it.
func (r *Repository) Value(key string) string { return r.values[key] }

// Skipped describes the repository as a skipped source. Without a web address, its URL has a form such as
// file:ID, or the ID alone if dnf knows no mirror.
func (r *Repository) Skipped(reason string) api.SkippedSource {
	s := api.SkippedSource{URL: r.ID, Reason: reason}
	if len(r.Addresses) > 0 {
		s.URL = r.Addresses[0].Root() + repomd.IndexPath
	} else if len(r.Indexes) > 0 {
		scheme, _, _ := strings.Cut(r.Indexes[0], ":")
		s.URL = scheme + ":" + r.ID
	}
	return s
}

// isUnchecked reports whether the repository's packages need no signature. byDefault is the machine's own gpgcheck.
func (r *Repository) isUnchecked(byDefault string) bool {
	check := cmp.Or(r.Value("pkg_gpgcheck"), r.Value("gpgcheck"), byDefault)
	return slices.Contains([]string{"0", "no", "false", "off"}, strings.ToLower(check))
}

// addURL adds a baseurl or a mirror.
func (r *Repository) addURL(baseurl string) {
	address, ok := repomd.ParseAddress(baseurl)
	if !ok {
		r.Indexes = append(r.Indexes, strings.TrimRight(secreturl.Redact(baseurl), "/")+"/"+repomd.IndexPath)
		return
	}
	if below := strings.Trim(r.Value("path"), "/"); below != "" { // only zypper has this setting
		address.URL = address.JoinPath(below)
	}
	r.Indexes, r.Addresses = append(r.Indexes, address.Root()+repomd.IndexPath), append(r.Addresses, address)
}

// Repositories returns the enabled repositories of a machine. It fetches nothing, and ignores
// files that it cannot read, as dnf does.
func Repositories(ctx context.Context, s *system.System, in Folders) (repos []Repository) {
	root := s.Path()
	arch := nativeArch()
	vars := map[string]string{"releasever": releaseOf(ctx, s), "basearch": arch, "arch": arch}
	for _, file := range files(root, in.Vars, "*") {
		text, _, _ := strings.Cut(read(file), "\n")
		vars[filepath.Base(file)] = strings.TrimSpace(text)
	}
	if vars["releasever_major"] == "" {
		vars["releasever_major"], vars["releasever_minor"], _ = strings.Cut(vars["releasever"], ".")
	}
	overrides := readOverrides(root, in.Overrides)
	for _, file := range files(root, in.Repos, "*.repo") {
		for _, r := range parseRepos(read(file)) {
			for _, o := range overrides {
				if ok, _ := path.Match(o.id, r.id); ok { // a malformed pattern matches nothing
					maps.Copy(r.values, o.values)
				}
			}
			if !slices.Contains([]string{"", "1", "yes", "true", "on"}, strings.ToLower(r.values["enabled"])) {
				continue
			}
			expand := func(text string) string { return os.Expand(text, func(name string) string { return vars[name] }) }
			var urls []string
			if r.values["metalink"]+r.values["mirrorlist"] != "" {
				urls = strings.Fields(expand(strings.Join(mirrors(root, in.Mirrors, r.id), " "))) // AlmaLinux's mirror URLs contain $basearch
			}
			urls = append(urls, strings.FieldsFunc(expand(r.values["baseurl"]), func(c rune) bool { return strings.ContainsRune(" \t\n,", c) })...)
			found := Repository{ID: r.id, Keys: strings.Fields(expand(r.values["gpgkey"])), values: r.values}
			for _, u := range urls {
				found.addURL(u)
			}
			repos = append(repos, found)
		}
	}
	return repos
}

// Sources returns the URLs at which the repositories of the machine have their indexes, and
// from which nodes fetch them. The best mirror of each comes first, because a scan reports only the
// beginning of a long list.
func Sources(ctx context.Context, s *system.System, in Folders) (urls []api.PackageIndex) {
	all := Repositories(ctx, s, in)
	var byDefault string
	for _, section := range parseRepos(read(s.Path("etc/dnf/dnf.conf"))) {
		if section.id == "main" {
			byDefault = section.values["gpgcheck"]
		}
	}
	for rank := range maxMirrors {
		for _, r := range all {
			if rank < len(r.Addresses) {
				urls = append(urls, api.PackageIndex{URL: r.Addresses[rank].Root() + repomd.IndexPath, Unchecked: r.isUnchecked(byDefault)})
			}
		}
	}
	return urls
}

// EnabledTimer returns the name of an enabled systemd timer that matches one of the patterns,
// or "".
func EnabledTimer(s *system.System, patterns ...string) string {
	for _, pattern := range patterns {
		if found := files(s.Path(), []string{"etc/systemd/system/timers.target.wants"}, pattern); len(found) > 0 {
			return filepath.Base(found[0])
		}
	}
	return ""
}

func files(root string, dirs []string, pattern string) (all []string) {
	for _, dir := range dirs {
		found, _ := filepath.Glob(filepath.Join("/", root, dir, pattern)) // the pattern is correct
		all = append(all, found...)
	}
	return all
}

func read(path string) string {
	b, _ := durable.ReadFile(path, maxConfig)
	return string(b)
}

// repo is a section of a .repo file.
type repo struct {
	id     string
	values map[string]string
}

// readOverrides returns the sections of Folders.Overrides in the order in which they apply.
func readOverrides(root string, dirs []string) (all []repo) {
	byName := map[string]string{}
	for _, file := range files(root, dirs, "*.repo") {
		byName[filepath.Base(file)] = file
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, parseRepos(read(byName[name]))...)
	}
	return all
}

// parseRepos reads a .repo file. A line that begins with a blank continues the value before.
func parseRepos(text string) (repos []repo) {
	key := ""
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if content == "" || strings.HasPrefix(content, "#") || strings.HasPrefix(content, ";") {
			continue
		}
		if strings.HasPrefix(line, "[") {
			repos = append(repos, repo{id: strings.Trim(content, "[]"), values: map[string]string{}})
			key = ""
			continue
		}
		if len(repos) == 0 {
			continue
		}
		values := repos[len(repos)-1].values
		if line[0] == ' ' || line[0] == '\t' {
			values[key] += " " + content
			continue
		}
		name, value, _ := strings.Cut(content, "=")
		key = strings.TrimSpace(name)
		values[key] = strings.TrimSpace(value)
	}
	return repos
}

// releaseOf returns what package managers use as $releasever: the version that the release package
// states. The version in os-release includes a minor version on some systems.
func releaseOf(ctx context.Context, s *system.System) string {
	const provided = "system-release(releasever)"
	otherwise := s.Facts().Version
	if s.Root != "" || s.Program("rpm") == "" {
		return otherwise
	}
	text, err := process.Ask(ctx, process.Question{Argv: []string{s.Program("rpm"), "--query", "--whatprovides", provided, "--queryformat", "[%{PROVIDENAME} %{PROVIDEVERSION}\n]"}})
	if err != nil {
		return otherwise
	}
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), provided+" "); ok && v != "" {
			return v
		}
	}
	return otherwise
}

// mirrors returns the mirrors in dnf's cache of a repository, the best first. The directory is called
// ID-HASH. Older directories belong to earlier releases, and epel-testing-HASH does not belong to epel.
func mirrors(root, dir, id string) (urls []string) {
	var newest time.Time
	for _, file := range files(root, []string{dir + "/" + id + "-*"}, "m*") {
		hash := strings.TrimPrefix(filepath.Base(filepath.Dir(file)), id+"-")
		info, err := os.Stat(file)
		if err != nil || strings.Contains(hash, "-") || info.ModTime().Before(newest) {
			continue
		}
		switch filepath.Base(file) {
		case "metalink.xml":
			urls, newest = parseMetalink(read(file)), info.ModTime()
		case "mirrorlist":
			urls, newest = strings.Fields(read(file)), info.ModTime()
		}
	}
	return slices.DeleteFunc(urls, func(u string) bool { return !strings.HasPrefix(u, "http://") && !strings.HasPrefix(u, "https://") })
}

func parseMetalink(text string) []string {
	var metalink struct {
		URLs []string `xml:"files>file>resources>url"`
	}
	if err := xml.Unmarshal([]byte(text), &metalink); err != nil {
		return nil
	}
	return metalink.URLs
}
