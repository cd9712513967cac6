package apt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
)

// A patch set names the index of each source. Where the machine trusts a source without a signature, the signer of the
// set could so name an index with packages of their own. For a confined set, apt therefore reads copies of the
// machine's sources without such options, and leaves out each source whose signature it cannot verify.

// Files in the directory of a job.
const (
	fileSources = "sources.list"
	dirSources  = "sources.list.d"
)

const insecure = `trusted|allow-insecure|allow-weak|allow-downgrade-to-insecure`

var (
	// insecureOption matches such an option of a line, with the character before it, or the field of a stanza.
	insecureOption = regexp.MustCompile(`(?im)[\s\["](?:` + insecure + `)"?=[^\s\]]*|^(?:` + insecure + `)[ \t]*:.*`)
	// switchedOff matches an option that apt reads as false.
	switchedOff = regexp.MustCompile(`(?i)^[^=:]*[=:]\s*(no|false|off|0)\s*$`)
)

// withoutInsecure renames the options with which sources need no valid signature. apt ignores unknown options.
func withoutInsecure(sources string) string {
	return insecureOption.ReplaceAllStringFunc(sources, func(found string) string {
		option := strings.TrimLeft(found, " \t\r\n\f[\"")
		if switchedOff.MatchString(option) {
			return found
		}
		return strings.TrimSuffix(found, option) + "x-" + option
	})
}

// emptyLine ends a stanza, and comment matches what apt ignores in a list of sources.
var (
	emptyLine = regexp.MustCompile(`\n(\r?\n)+`)
	comment   = regexp.MustCompile(`(?m)^#.*\n?|[ \t]#.*`)
)

// needsNoSignature reports whether a source has such an option. entry is FILE:NUMBER, which counts lines or stanzas.
func needsNoSignature(entry string) bool {
	at := strings.LastIndex(entry, ":")
	number, err := strconv.Atoi(entry[at+1:])
	if at < 0 || err != nil {
		return false
	}
	text, _ := durable.ReadFile(entry[:at], api.MaxPatchSet) // without it there is no such option
	entries := strings.Split(string(text), "\n")
	if filepath.Ext(entry[:at]) == ".sources" {
		entries = emptyLine.Split(strings.TrimSpace(comment.ReplaceAllString(string(text), "")), -1)
	}
	if number < 1 || number > len(entries) {
		return false
	}
	source := comment.ReplaceAllString(entries[number-1], "")
	return withoutInsecure(source) != source
}

// confineSources copies the machine's sources into the directory of the job.
func (j *job) confineSources() error {
	parts := filepath.Join(j.Dir, dirSources)
	if err := errors.Join(os.RemoveAll(parts), os.Mkdir(parts, 0o700)); err != nil {
		return err
	}
	copies := map[string]string{filepath.Join(j.Dir, fileSources): j.own.sourceList}
	entries, _ := os.ReadDir(j.own.sourceParts) // apt does without the directory, too
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !e.IsDir() && (ext == ".list" || ext == ".sources") {
			copies[filepath.Join(parts, e.Name())] = filepath.Join(j.own.sourceParts, e.Name())
		}
	}
	for to, from := range copies {
		text, err := durable.ReadFile(from, api.MaxPatchSet)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && from != os.DevNull {
			return err
		}
		if err := durable.WriteFile(to, []byte(withoutInsecure(string(text))), 0o600); err != nil { // an address may have a password
			return err
		}
	}
	return nil
}

// writeConfinedConfig makes apt read the copies, and overrides the options that lift the check for all sources.
func (j *job) writeConfinedConfig(set func(key, value string)) {
	set("Dir::Etc::SourceList", filepath.Join(j.Dir, fileSources))
	set("Dir::Etc::SourceParts", filepath.Join(j.Dir, dirSources))
	for _, option := range []string{"AllowInsecureRepositories", "AllowWeakRepositories", "AllowDowngradeToInsecureRepositories"} {
		set("Acquire::"+option, "false")
	}
	set("APT::Get::force-yes", "false")
}
