package apt

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/durable"
)

// Since apt 3.1 a source can have Include or Exclude. apt then knows nothing of its other packages, so finding them
// takes a copy of the sources without these filters.

// filter matches a filter in a .sources file, with the lines that continue it, and one among the options of a line.
var filter = regexp.MustCompile(`(?mi)^(?:in|ex)clude(?:-add|-remove)?:.*\n?(?:[ \t]+\S.*\n?)*|\b(?:in|ex)clude[+-]?=[^\s\]]*`)

// unfiltered returns the options with which apt reads its sources without their filters, or nil if they have none. The
// caller must call remove.
func (m *Manager) unfiltered(ctx context.Context) (options []string, remove func(), err error) {
	text, err := process.Ask(ctx, process.Question{
		Argv: slices.Concat([]string{"apt-config"}, m.Apt, []string{"shell", "LIST", "Dir::Etc::SourceList/f", "PARTS", "Dir::Etc::SourceParts/d"}),
	})
	if err != nil {
		return nil, nil, wrap("read apt's configuration", err)
	}
	paths := shellValues(text)
	files, _ := filepath.Glob(filepath.Join(paths["PARTS"], "*")) // a malformed pattern matches nothing
	copies, filtered := map[string][]byte{}, false
	for _, file := range append(files, paths["LIST"]) {
		b, _ := durable.ReadFile(file, maxMessage) // apt reports what it cannot read
		name := filepath.Base(file)
		if file == paths["LIST"] {
			name = "00-main" + filepath.Ext(file)
		}
		copies[name], filtered = filter.ReplaceAll(b, nil), filtered || filter.Match(b)
	}
	if !filtered {
		return nil, func() {}, nil
	}
	dir, err := os.MkdirTemp("", "redflag-sources-") // only root may enter it: sources can have passwords
	if err != nil {
		return nil, nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }
	for name, b := range copies {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			remove()
			return nil, nil, err
		}
	}
	return []string{"-o", "Dir::Etc::SourceList=/dev/null", "-o", "Dir::Etc::SourceParts=" + dir, "-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache="}, remove, nil
}

// shellValues reads the output of apt-config shell.
func shellValues(text string) map[string]string {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[name] = strings.Trim(value, "'")
	}
	return values
}

// hidden returns the updates that only a filter keeps from the machine, with their files. known are those that apt sees;
// it marks the ones that include a hidden fix.
func (m *Manager) hidden(ctx context.Context, seen offers, known []api.PackageUpdate) ([]api.PackageUpdate, map[aptVersion]aptFile, error) {
	if m.Program("apt-config") == "" {
		return nil, nil, nil
	}
	options, remove, err := m.unfiltered(ctx)
	if options == nil {
		return nil, nil, err
	}
	defer remove()
	open := &Manager{System: m.System, more: options, memory: m.memory}
	all, err := open.readOffers(ctx)
	all.markSecurity(known)
	var updates []api.PackageUpdate
	for _, u := range all.keptBack(nil) {
		key := all.key(u.Name, u.Arch)
		p := all.policies[key]
		u.Kept, u.Held, u.Security = api.KeptPin, true, all.isOwnSecurity(p.versions[p.rank(u.Candidate)])
		// Beside an update that apt sees, it counts only if the machine would otherwise pass for secure.
		covered := slices.ContainsFunc(known, func(k api.PackageUpdate) bool {
			return k.Name == u.Name && k.Arch == u.Arch && (k.Security || !u.Security)
		})
		if !covered && hides(seen.policies[key], p, u.Candidate, u.Security) {
			updates = append(updates, u)
		}
	}
	all.markSecurity(updates)
	return updates, open.locate(ctx, updates), err
}

// hides reports whether a filter keeps a version from a machine that would otherwise get it. A filter that keeps out
// another vendor's build of a package hides no update.
func hides(seen, all policy, name string, security bool) bool {
	at, have := all.rank(name), all.rank(all.installed)
	if at < 0 || have < 0 || seen.rank(name) >= 0 {
		return false
	}
	archive := func(list string) string { url, _, _ := strings.Cut(list, " "); return url }
	v, from := all.versions[at], all.versions[have].lists
	return security || len(from) == 0 || slices.ContainsFunc(v.lists, func(list string) bool {
		return slices.ContainsFunc(from, func(other string) bool { return archive(other) == archive(list) })
	})
}

// keepHidden notes the approved versions that a filter keeps from the machine. seen is what apt knows with the filters.
func (j *job) keepHidden(ctx context.Context, sets map[string]approved, seen map[string]policy, take []choice) error {
	options, remove, err := j.unfiltered(ctx)
	if options == nil {
		return err
	}
	defer remove()
	all, err := policies(ctx, append(j.program("apt-cache"), options...), slices.Sorted(maps.Keys(sets)))
	for _, key := range slices.Sorted(maps.Keys(all)) {
		have, installed := j.installed[key]
		c := api.PackageChange{Name: have.Name, Arch: have.Arch, Installed: have.Version, Version: sets[key].newest(all[key].upgrades(), anyPriority)}
		taken := slices.ContainsFunc(take, func(t choice) bool { return t.Name == c.Name && t.Arch == c.Arch })
		security := slices.ContainsFunc(sets[key], func(p api.PatchPackage) bool { return p.Version == c.Version && p.Security })
		if installed && !taken && hides(seen[key], all[key], c.Version, security) {
			j.plan.KeepBack(c, api.KeptPin, "hidden by Include or Exclude of its source, in /etc/apt/sources.list.d")
		}
	}
	return err
}
