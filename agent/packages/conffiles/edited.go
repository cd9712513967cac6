package conffiles

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/packages/dpkg"
	"redflag/api"
	"redflag/internal/base/durable"
)

// Edited returns the configuration files that differ from their defaults, and whose packages the changes upgrade,
// sorted by path.
func Edited(ctx context.Context, db dpkg.Database, changes []api.PackageChange) (files []api.EditedFile, err error) {
	records, err := db.AllConffiles(ctx)
	if err != nil {
		return nil, err
	}
	addUCF(db, records)
	for _, change := range changes {
		if change.Installed == "" || change.Version == "" {
			continue
		}
		for _, record := range records[change.Name] {
			c, err := readConffile(db, record)
			if err != nil {
				return nil, err
			}
			if !c.Obsolete && c.File.Content != nil && !c.isDefault() {
				files = append(files, api.EditedFile{Path: c.Path, Package: change.Name, Default: c.Sum})
			}
		}
	}
	slices.SortFunc(files, func(a, b api.EditedFile) int { return strings.Compare(a.Path, b.Path) })
	return slices.Compact(files), nil
}

// addUCF adds the files that packages leave to ucf instead of dpkg, such as sshd_config.
func addUCF(db dpkg.Database, byPackage map[string][]dpkg.Conffile) {
	owners := readUCF(db, "registry")
	for path, sum := range readUCF(db, "hashfile") {
		owner := owners[path]
		byPackage[owner] = append(byPackage[owner], dpkg.Conffile{Path: path, MD5: sum})
	}
}

// readUCF returns the values of a file with lines of the form "VALUE PATH", by path.
func readUCF(db dpkg.Database, name string) map[string]string {
	text, _ := durable.ReadFile(filepath.Join(db.Root(), "var/lib/ucf", name), MaxFile) // ucf may not be installed
	values := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 {
			values[f[1]] = f[0]
		}
	}
	return values
}
