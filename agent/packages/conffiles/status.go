package conffiles

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/internal/base/durable"
)

// restoreSums writes the checksums into dpkg's status file. dpkg has no command for that. It takes a checksum
// only from the file in a package, and the default of an edited file is no longer on the machine.
func restoreSums(ctx context.Context, db dpkg.Database, packages []Package) error {
	if !slices.ContainsFunc(packages, func(p Package) bool { return len(p.Files) > 0 }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patchset.LockTime)
	defer cancel()
	unlockFrontend, err := transaction.Lock(ctx, db.FrontendLock())
	if err != nil {
		return err
	}
	defer unlockFrontend()
	unlock, err := transaction.Lock(ctx, db.Lock())
	if err != nil {
		return err
	}
	defer unlock()
	path := filepath.Join(db.Dir(), "status")
	status, err := durable.ReadFile(path, MaxFile)
	if err != nil {
		return err
	}
	entries := strings.Split(string(status), "\n\n")
	for i, entry := range entries {
		for _, p := range packages {
			if strings.HasPrefix(entry, "Package: "+p.Name+"\n") { // all architectures share the files
				entries[i] = withSums(entries[i], p)
			}
		}
	}
	next := strings.Join(entries, "\n\n")
	if next == string(status) {
		return nil
	}
	return durable.WriteFile(path, []byte(next), 0o644)
}

// withSums returns an entry of the status file with the checksums of p. It adds a missing record of an
// obsolete file: the next upgrade would delete that file if the package lists it as an ordinary one.
func withSums(entry string, p Package) string {
	const field = "Conffiles:"
	lines := strings.Split(entry, "\n")
	start := slices.Index(lines, field)
	if start < 0 {
		start = 1
		lines = slices.Insert(lines, start, field)
	}
	end := start + 1
	for end < len(lines) && strings.HasPrefix(lines[end], " ") {
		end++
	}
	records := slices.Clone(lines[start+1 : end])
	for _, c := range p.Files {
		found := false
		for i, line := range records {
			if r := dpkg.ParseConffiles(line); len(r) == 1 && r[0].Path == c.Path {
				records[i] = strings.Replace(line, c.Path+" "+r[0].MD5, c.Path+" "+c.Sum, 1)
				found = true
			}
		}
		if !found && c.Obsolete && !c.File.Missing {
			records = append(records, " "+c.Path+" "+c.Sum+" obsolete")
		}
	}
	if len(records) == 0 {
		return entry
	}
	return strings.Join(slices.Replace(lines, start+1, end, records...), "\n")
}
