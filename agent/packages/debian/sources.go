package debian

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/debrelease"
)

// maxFile bounds each file that the package reads, in bytes.
const maxFile = 16 << 20

// Sources are a machine's package sources, pins and default release, rewritten for the next release.
type Sources struct {
	upgrade Upgrade
	// Each main file is in a slice, which is empty if the machine has no such file.
	list, listParts     []file
	pins, pinParts      []file
	config, configParts []file
	defaultRelease      string
	// legacyKeys is the file of apt-key, and keyParts the directory with the other keys for all sources.
	legacyKeys, keyParts string
}

// file is a file of apt, with its text before and after the upgrade.
type file struct{ path, before, after string }

// The names of the files that apt reads in its directories.
var (
	sourceName = regexp.MustCompile(`^[\w:-][\w:.-]*\.(list|sources)$`)
	pinName    = regexp.MustCompile(`^[\w:-]+([\w:.-]*\.pref)?$`)
	configName = regexp.MustCompile(`^[\w:-]+([\w:.-]*\.conf)?$`)
)

// Sources reads apt's files, and rewrites them in memory. The result is the same after a whole or an interrupted Switch.
func (u Upgrade) Sources(ctx context.Context) (*Sources, error) {
	options, err := u.aptOptions(ctx)
	if err != nil {
		return nil, err
	}
	official := func(uri, suite string) bool { return isOfficial(options["LISTS"], uri, suite) }
	r := debrelease.Rewriter{From: u.From, To: u.To, Official: official}
	s := &Sources{upgrade: u, defaultRelease: r.Release(options["RELEASE"]), legacyKeys: options["KEYS"], keyParts: options["KEYPARTS"]}
	for _, kind := range []struct {
		into    *[]file
		paths   []string
		rewrite func(string) string
	}{
		{&s.list, []string{options["LIST"]}, r.Lines},
		{&s.listParts, filesIn(options["LISTPARTS"], sourceName), r.Lines},
		{&s.pins, []string{options["PINS"]}, r.Preferences},
		{&s.pinParts, filesIn(options["PINPARTS"], pinName), r.Preferences},
		{&s.config, []string{options["CONFIG"]}, r.Config},
		{&s.configParts, filesIn(options["CONFIGPARTS"], configName), r.Config},
	} {
		for _, path := range slices.DeleteFunc(kind.paths, ignored) {
			text, err := durable.ReadFile(path, maxFile)
			if err != nil {
				return nil, fmt.Errorf("read apt's configuration: %w", err)
			}
			rewrite := kind.rewrite
			if filepath.Ext(path) == ".sources" {
				rewrite = r.Stanzas
			}
			*kind.into = append(*kind.into, file{path: path, before: string(text), after: rewrite(string(text))})
		}
	}
	return s, nil
}

var assignment = regexp.MustCompile(`(?m)^(\w+)='(.*)'$`)

// aptOptions asks apt where its files are, and for its default release.
func (u Upgrade) aptOptions(ctx context.Context) (map[string]string, error) {
	out, err := process.Ask(ctx, process.Question{Argv: slices.Concat([]string{"apt-config"}, u.System.Apt, []string{
		"shell", "LISTS", "Dir::State::Lists/d", "RELEASE", "APT::Default-Release",
		"LIST", "Dir::Etc::SourceList/f", "LISTPARTS", "Dir::Etc::SourceParts/d",
		"PINS", "Dir::Etc::Preferences/f", "PINPARTS", "Dir::Etc::PreferencesParts/d",
		"CONFIG", "Dir::Etc::Main/f", "CONFIGPARTS", "Dir::Etc::Parts/d",
		"KEYS", "Dir::Etc::Trusted/f", "KEYPARTS", "Dir::Etc::TrustedParts/d",
	})})
	if err != nil {
		return nil, fmt.Errorf("read apt's configuration: %w", err)
	}
	options := map[string]string{}
	for _, m := range assignment.FindAllStringSubmatch(out, -1) {
		options[m[1]] = m[2]
	}
	return options, nil
}

func filesIn(dir string, name *regexp.Regexp) (paths []string) {
	entries, _ := os.ReadDir(dir) // apt does without the directory, too
	for _, e := range entries {
		if name.MatchString(e.Name()) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// ignored reports whether apt passes over a path, such as a missing file or /dev/null.
func ignored(path string) bool {
	info, err := os.Stat(path)
	return err != nil || !info.Mode().IsRegular()
}

var (
	indexName = regexp.MustCompile(`_(InRelease|Release\.gpg)$`)
	// beforeHost matches the scheme and the login, which apt leaves out of the names of its lists.
	beforeHost = regexp.MustCompile(`^[a-z+]+:(//([^/]*@)?)?`)
)

// listed returns the text of a source's InRelease or Release.gpg in the directory lists, or "".
func listed(lists, uri, suite, file string) string {
	folder := "dists/" + suite + "/"
	if strings.HasSuffix(suite, "/") { // a flat repository
		folder = strings.TrimPrefix(suite, "/")
	}
	index := strings.TrimSuffix(beforeHost.ReplaceAllString(uri, ""), "/") + "/" + folder + file
	for _, path := range filesIn(lists, indexName) {
		name, _ := url.PathUnescape(filepath.Base(path)) // a malformed name matches nothing
		if name == strings.ReplaceAll(index, "/", "_") {
			return textOf(path)
		}
	}
	return ""
}

// isOfficial recognises a mirror of Debian's archive by its index in the directory lists.
func isOfficial(lists, uri, suite string) bool {
	return debianOrigin.MatchString(listed(lists, uri, suite, "InRelease"))
}

var debianOrigin = regexp.MustCompile(`(?m)^Origin: Debian( Backports)?$`)

// textOf returns the text of a file, or "" if it cannot be read.
func textOf(path string) string {
	text, _ := durable.ReadFile(path, maxFile)
	return string(text)
}

// Preferences returns the rewritten text of apt's main file of preferences.
func (s *Sources) Preferences() []byte {
	if len(s.pins) == 0 {
		return nil
	}
	return []byte(s.pins[0].after)
}

// Copy writes the rewritten files below dir, and returns the configuration that makes apt read them. It leaves
// out Preferences, to which the caller adds pins of its own.
func (s *Sources) Copy(dir string) (config string, err error) {
	dir = filepath.Join(dir, "next-release")
	if err := os.RemoveAll(dir); err != nil {
		return "", fmt.Errorf("copy apt's list of repositories: %w", err)
	}
	listParts := filepath.Join(dir, "sources.list.d")
	pinParts := filepath.Join(dir, "preferences.d")
	if err := errors.Join(writeAll(dir, s.list), writeAll(listParts, s.listParts), writeAll(pinParts, s.pinParts)); err != nil {
		return "", fmt.Errorf("copy apt's list of repositories: %w", err)
	}
	list := os.DevNull
	if len(s.list) > 0 {
		list = filepath.Join(dir, filepath.Base(s.list[0].path))
	}
	return fmt.Sprintf(copyConfig, list, listParts, pinParts, s.defaultRelease), nil
}

// copyConfig has no %q, because apt knows no escapes.
const copyConfig = `Dir::Etc::SourceList "%s";
Dir::Etc::SourceParts "%s";
Dir::Etc::PreferencesParts "%s";
APT::Default-Release "%s";
`

func writeAll(dir string, files []file) error {
	if err := os.MkdirAll(dir, 0o700); err != nil { // an address may have a password
		return err
	}
	for _, f := range files {
		if err := durable.WriteFile(filepath.Join(dir, filepath.Base(f.path)), []byte(f.after), 0o600); err != nil {
			return err
		}
	}
	return nil
}
