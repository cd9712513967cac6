package apt

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/durable"
)

// Distributions offer one version of a package, so after an update its previous version is gone from the source. A job
// therefore rebuilds each package that it replaces from the installed files, and a rollback installs these copies.

// savedName returns the name of a package's copy.
func savedName(name, version, arch string) string {
	return strings.ReplaceAll(name+"_"+version+"_"+arch+".deb", ":", "%3a")
}

// save copies the packages that the plan replaces or removes, except for unused kernels. A rehearsal only finds out
// which it could not copy.
func (j *job) save(ctx context.Context) error {
	if j.Back || j.Ahead || len(j.Begun) > 0 { // an interrupted install has saved before it began
		return nil
	}
	if err := os.MkdirAll(j.Saved, 0o700); err != nil {
		return err
	}
	j.plan.Result.Saves = true
	replaced := slices.DeleteFunc(slices.Concat(j.plan.Changes, j.plan.Unneeded), func(c api.PackageChange) bool { return c.Installed == "" })
	sizes, room := make([]int64, len(replaced)), durable.SpareSpace(j.Saved)
	for i, c := range replaced {
		sizes[i] = j.database().InstalledSize(ctx, j.installed[j.key(c.Name, c.Arch)])
	}
	largest := int64(0)
	for _, size := range sizes {
		if size <= room { // otherwise the agent's directory is on another disk, or the install fails anyway
			largest = max(largest, size)
		}
	}
	room -= largest + j.growth() // dpkg unpacks a package beside the one that it replaces
	for i, c := range replaced {
		name := savedName(c.Name, c.Installed, c.Arch)
		size, err := j.saveOne(ctx, j.installed[j.key(c.Name, c.Arch)], filepath.Join(j.Saved, name), sizes[i], room)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if room -= size; err == nil {
			j.plan.Saved = append(j.plan.Saved, name)
			continue
		}
		j.plan.Result.Unsaved = append(j.plan.Result.Unsaved, api.KeptPackage{
			Name: c.Name, Arch: c.Arch, Version: c.Installed, Cause: api.KeptOther, Reason: err.Error(),
		})
	}
	return nil
}

// growth estimates the bytes that the new packages of the plan take, such as a kernel with its initial RAM disk.
func (j *job) growth() (sum int64) {
	const unpacked = 8 // times the size of a package
	for _, p := range j.Set.Packages {
		if slices.ContainsFunc(j.plan.Changes, func(c api.PackageChange) bool { return c.Installed == "" && c.Name == p.Name && c.Version == p.Version }) {
			sum += unpacked * p.Size
		}
	}
	return sum
}

// saveOne returns the bytes that it has used of room. installed is the size of the package's files.
func (j *job) saveOne(ctx context.Context, p dpkg.Package, file string, installed, room int64) (int64, error) {
	switch {
	case exists(file):
		return 0, nil
	case p.Status != dpkg.Installed:
		return 0, fmt.Errorf("it is %s", p.Status)
	case installed > room: // the copy is about half as large, and is written twice
		return 0, fmt.Errorf("the disk of the agent has no room for its %s", api.Bytes(installed))
	case j.DryRun:
		return installed / 2, nil
	}
	partial := filepath.Join(j.Saved, "partial")
	_ = os.Remove(partial) // of an agent that was killed
	_ = os.Remove(partial + ".data")
	err := j.database().Repack(ctx, p, partial)
	if err == nil {
		err = durable.Rename(partial, file)
	}
	info, errStat := os.Stat(file)
	if err != nil || errStat != nil {
		_ = os.Remove(partial)
		return 0, cmp.Or(err, errStat)
	}
	return info.Size(), nil
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// allSaved reports whether a rollback has copies of all its packages, and so needs no source and no link.
func (j *job) allSaved() bool {
	return j.Back && !slices.ContainsFunc(j.Set.Packages, func(p api.PatchPackage) bool {
		return !exists(filepath.Join(j.Saved, savedName(p.Name, p.Version, p.Arch)))
	})
}

// writeSavedConfig adds the copies to the sources of a rollback.
func (j *job) writeSavedConfig(b *strings.Builder) {
	files, _ := os.ReadDir(j.Saved) // without any, the sources are all that there is
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".deb") {
			fmt.Fprintf(b, "APT::Sources::With:: %q;\n", filepath.Join(j.Saved, f.Name()))
		}
	}
}

// Database implements packages.DpkgUser.
func (m *Manager) Database() dpkg.Database { return m.database() }

// Fetched implements packages.DpkgUser.
func (m *Manager) Fetched(of *patchset.Job) (debs []string) {
	dir := filepath.Join(of.Dir, dirArchives)
	files, _ := os.ReadDir(dir) // a job may have fetched nothing
	for _, f := range files {
		if strings.HasSuffix(f.Name(), ".deb") {
			debs = append(debs, filepath.Join(dir, f.Name()))
		}
	}
	return debs
}
