package apt

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/internal/base/durable"
)

// options returns the arguments that come first in each call of a scan.
func (m *Manager) options() []string {
	if m.ListsDir == "" {
		return slices.Concat(m.Apt, m.more)
	}
	return slices.Concat(m.Apt, []string{
		"-o", "Dir::State::Lists=" + filepath.Join(m.ListsDir, dirLists),
		"-o", "Dir::Cache::pkgcache=" + m.memory.file(), "-o", "Dir::Cache::srcpkgcache=",
	}, m.more)
}

// WritingTo returns the arguments that redirect all that apt writes during a scan to dir.
func WritingTo(dir string) []string {
	return []string{"-o", "Dir::Cache::pkgcache=" + filepath.Join(dir, fileCache), "-o", "Dir::Cache::srcpkgcache=", "-o", "Dir::Log=" + dir}
}

// TimerOff reports whether an administrator has switched apt's daily refresh off.
func (m *Manager) TimerOff(ctx context.Context) bool {
	text, _ := process.Ask(ctx, process.Question{ // after an error the timer counts as on
		Argv: slices.Concat([]string{m.Program("apt-config")}, m.Apt, []string{"shell", "DAYS", "APT::Periodic::Update-Package-Lists"}),
	})
	return strings.Contains(text, "DAYS='0'")
}

// Refresh implements packages.Fetcher.
func (m *Manager) Refresh(ctx context.Context, binary, socket string) error {
	for _, dir := range []string{dirLists + "/partial", dirMethods} {
		if err := os.MkdirAll(filepath.Join(m.ListsDir, dir), 0o755); err != nil {
			return fmt.Errorf("make directory for apt: %w", err)
		}
	}
	own, err := m.readConfig(ctx)
	if err != nil {
		return err
	}
	if err := (Transport{Binary: binary, Socket: socket, Own: own.methods}).Write(filepath.Join(m.ListsDir, dirMethods)); err != nil {
		return err
	}
	if err := followRenamed(own.lists[0], filepath.Join(m.ListsDir, dirLists)); err != nil {
		return fmt.Errorf("take over a renamed source: %w", err)
	}
	var b strings.Builder
	own.writeListsConfig(&b, m.ListsDir)
	config := filepath.Join(m.ListsDir, fileConfig)
	if err := durable.WriteFile(config, []byte(b.String()), 0o644); err != nil {
		return err
	}
	if err := markUpdate(filepath.Join(m.ListsDir, dirLists)); err != nil {
		return err
	}
	output, problem := &process.Tail{Keep: maxOutput}, &process.Tail{Keep: maxOutput}
	err = process.Run(ctx, process.Command{
		Argv: m.call("--config-file", config, "-o", "quiet=1", "update"), Env: env, Timeout: patchset.FetchTime, Out: output, Err: problem,
	})
	failures := failure.FindAllString(problem.String(), -1)
	if err != nil && len(failures) == 0 { // apt prints them last
		failures = append(failures, "apt has not finished")
	}
	return errors.Join(err, updateError(problem.String()), m.markConfirmed(ctx, hits(output.String()), failures))
}

// markUpdate leaves the trace of an update that checked and missed read. An apt that runs as root leaves none unless
// it downloads something.
func markUpdate(lists string) error {
	mark := filepath.Join(lists, "partial", "update")
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		return err
	}
	return os.Remove(mark)
}

// failure matches the lines in which an update says what has failed. Of a source that does not answer, or whose key has
// expired, apt only warns.
var failure = regexp.MustCompile(`(?m)^(E: |W: (Failed to fetch|GPG error|OpenPGP signature verification failed|An error occurred)).*`)

// preamble matches the sentences before the cause of a wrong signature.
var preamble = regexp.MustCompile(`An error occurred during .* will be used\. `)

// updateError returns the failures in the standard error of an update, or nil.
func updateError(output string) error {
	lines := failure.FindAllString(output, -1)
	if len(lines) == 0 {
		return nil
	}
	return errors.New(preamble.ReplaceAllString(strings.Join(lines, "\n"), ""))
}

// hits returns the files that their sources have called unchanged, and the indexes that they have sent, which may be
// unchanged too. It names them as the output of an update does.
func hits(output string) map[string]bool {
	found := map[string]bool{}
	for line := range strings.Lines(output) {
		word, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		file, _, _ = strings.Cut(file, " [") // its size
		switch {
		case strings.HasPrefix(word, "Hit:"), strings.HasPrefix(word, "Get:") && strings.HasSuffix(file, " Release"):
			found[file] = true
		case strings.HasPrefix(word, "Err:"): // a wrong signature spoils its index
			delete(found, strings.TrimSuffix(file, ".gpg"))
		}
	}
	return found
}

// markConfirmed leaves the trace that checked reads on lists without an index, and on indexes called Release. apt
// does not when their sources confirm them. An index counts only if all failures are of other sources: it may have expired.
func (m *Manager) markConfirmed(ctx context.Context, hit map[string]bool, failures []string) error {
	const format = "$(DESCRIPTION)\t$(SITE) $(RELEASE) Release\t$(FILENAME)"
	out, err := process.Ask(ctx, process.Question{Argv: m.call("indextargets", "--no-release-info", "--format", format, "Created-By: Packages")})
	var targets [][]string
	var sites []string
	for line := range strings.Lines(out) {
		if f := strings.Split(strings.TrimSuffix(line, "\n"), "\t"); len(f) == 3 {
			site, _, _ := strings.Cut(f[1], " ")
			sites = append(sites, site)
			targets = append(targets, f)
		}
	}
	for i, f := range targets {
		switch list, index := findList(f[2]); {
		case index == "" && list != "" && hit[f[0]]:
			err = errors.Join(err, os.Chmod(list, 0o644))
		case index != "" && hit[f[1]] && !mayConcern(failures, sites[i], sites):
			err = errors.Join(err, os.Chmod(index, 0o644))
		}
	}
	return err
}

// mayConcern reports whether a failure names a site, or none of all sites, as after a redirect.
func mayConcern(failures []string, site string, all []string) bool {
	return slices.ContainsFunc(failures, func(line string) bool {
		names := func(site string) bool { return strings.Contains(line, site) }
		return names(site) || !slices.ContainsFunc(all, names)
	})
}
