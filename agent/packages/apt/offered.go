package apt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/api"
)

// cacheProgram returns an apt-cache command line, or nothing if the machine has no apt-cache.
func (m *Manager) cacheProgram(args ...string) []string {
	program := m.Program("apt-cache")
	if program == "" {
		return nil
	}
	return append(append([]string{program}, m.options()...), args...)
}

// hasLists returns an error if apt has no lists for any of its sources, as on a new
// machine. Without lists, apt sees no updates.
func (m *Manager) hasLists(ctx context.Context) error {
	argv := m.call("indextargets", "--format", "$(URI)", "Created-By: Packages")
	fetched, err := process.Ask(ctx, process.Question{Argv: argv})
	if err != nil || fetched != "" {
		return err
	}
	configured, err := process.Ask(ctx, process.Question{Argv: append(argv, "--no-release-info")})
	if err != nil || configured == "" {
		return err
	}
	return errors.New("apt has no lists of packages; run on the machine: apt-get update")
}

// offered lists the updates of a machine on which apt can plan nothing, such as one with a package
// that lacks its dependencies. problem is apt's error.
func (m *Manager) offered(ctx context.Context, problem error) ([]api.PackageUpdate, error) {
	program := m.Program("apt")
	if program == "" {
		return nil, problem
	}
	out, err := process.Ask(ctx, process.Question{Argv: append(append([]string{program}, m.options()...), "list", "--upgradable")})
	if err != nil {
		return nil, problem
	}
	updates := parseUpgradable(out)
	if offers, err := m.readOffers(ctx); err == nil { // problem is the more useful error
		offers.markSecurity(updates)
	}
	files := m.locate(ctx, updates)
	for i := range updates {
		u := &updates[i]
		file := files[aptVersion{u.Name, u.Arch, u.Candidate}]
		u.URL, u.SHA256, u.Size = file.URL, file.SHA256, file.Size
	}
	return updates, problem
}

// locate returns the files of updates that are in no plan of apt. Without its file, an update is still
// listed, but cannot be approved.
func (m *Manager) locate(ctx context.Context, updates []api.PackageUpdate) map[aptVersion]aptFile {
	if len(updates) == 0 {
		return nil
	}
	argv := m.call("download", "--print-uris", "-o", "Acquire::ForceHash=sha256")
	for _, u := range updates {
		argv = append(argv, u.Name+":"+u.Arch+"="+u.Candidate)
	}
	out, _ := process.Ask(ctx, process.Question{Argv: argv})
	files, _ := parseFiles(strings.NewReader(out))
	return files
}

// parseUpgradable reads lines of the form
//
//	NAME/SUITE,SUITE VERSION ARCH [upgradable from: VERSION]
func parseUpgradable(text string) (out []api.PackageUpdate) {
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 6 {
			continue
		}
		name, suites, _ := strings.Cut(f[0], "/")
		u := api.PackageUpdate{Name: name, Candidate: f[1], Arch: f[2], Installed: strings.TrimSuffix(f[5], "]")}
		u.Security = slices.ContainsFunc(strings.Split(suites, ","), func(suite string) bool { return strings.Contains(strings.ToLower(suite), "security") })
		if api.ValidPackage(u.Name) && api.ValidPackage(u.Arch) && api.ValidPackageVersion(u.Installed) && api.ValidPackageVersion(u.Candidate) {
			out = append(out, u)
		}
	}
	return out
}
