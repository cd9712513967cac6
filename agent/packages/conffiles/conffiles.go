// Package conffiles carries the configuration files of Debian packages through a rollback.
//
// It owns the copies of these files, and restores dpkg's checksums of their defaults. dpkg decides by these
// checksums whether the next upgrade keeps a file, replaces it, or asks. The package must never discard
// an administrator's edit.
package conffiles

import (
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record of configuration files
	"encoding/hex"
	"errors"
	"path/filepath"
	"slices"

	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/api"
)

// noSum is dpkg's checksum of a file that it has never installed.
const noSum = "newconffile"

// Package is the configuration of one package at one time.
type Package struct {
	Name string `json:"name"`
	Arch string `json:"arch"`
	// Version is empty if the package is not installed.
	Version string     `json:"version,omitempty"`
	Files   []conffile `json:"files,omitempty"`
	// Authorities is set only for ca-certificates.
	Authorities File `json:"authorities,omitzero"`
}

// Is reports whether p is the given version of a package.
func (p Package) Is(name, arch, version string) bool {
	return p.Name == name && patchset.SameArch(p.Arch, arch) && p.Version == version
}

// conffile is dpkg's record of a configuration file, and what the disk has.
type conffile struct {
	Path     string `json:"path"`
	Sum      string `json:"sum"`
	Obsolete bool   `json:"obsolete,omitempty"`
	Dropped  bool   `json:"dropped,omitempty"`
	// Link is set if Path is a link. dpkg follows it, so File is then its target.
	Link File `json:"link,omitzero"`
	File File `json:"file"`
	// Dist is the default that dpkg puts beside an edited file.
	Dist File `json:"dist"`
	// New is the default that dpkg has unpacked, and not put in place.
	New File `json:"new"`
	// Aside is a copy of the content that a rollback has decided against.
	Aside File `json:"aside,omitzero"`
}

// isDefault reports whether the file has the content that its package has brought.
func (c conffile) isDefault() bool {
	sum := md5.Sum(c.File.Content) //nolint:gosec // dpkg's own record
	return c.File.Content != nil && hex.EncodeToString(sum[:]) == c.Sum
}

func readConffile(db dpkg.Database, record dpkg.Conffile) (c conffile, err error) {
	c = conffile{Path: record.Path, Sum: record.MD5, Obsolete: record.Obsolete, Dropped: record.Dropped}
	path := filepath.Join(db.Root(), c.Path)
	if c.File, err = readFile(path); err != nil {
		return c, err
	}
	if c.New, err = readFile(path + ".dpkg-new"); err != nil {
		return c, err
	}
	if target, broken := filepath.EvalSymlinks(path); broken == nil && c.File.Link != "" {
		path = target
		c.Link = c.File
		if c.File, err = readFile(path); err != nil {
			return c, err
		}
	}
	c.Dist, err = readFile(path + ".dpkg-dist")
	return c, err
}

func (c conffile) restore() error {
	if err := c.Aside.Restore(); err != nil {
		return err
	}
	return errors.Join(c.File.Restore(), c.Link.Restore(), c.Dist.Restore(), c.New.Restore())
}

// Read returns the configuration of the packages that an install will change. debs are the files that it
// installs: the paths that these will take are read too.
func Read(ctx context.Context, db dpkg.Database, changes []api.PackageChange, debs []string) ([]Package, error) {
	brought := map[string][]string{}
	for _, deb := range debs {
		paths, err := dpkg.ArchiveConffiles(ctx, deb)
		if err != nil {
			return nil, err
		}
		if len(paths) == 0 {
			continue
		}
		control, err := dpkg.ReadControl(ctx, deb)
		if err != nil {
			return nil, err
		}
		brought[control.Package] = append(brought[control.Package], paths...)
	}
	return read(ctx, db, changes, brought)
}

// read returns one Package for each change. more has further paths, by the name of the package.
func read(ctx context.Context, db dpkg.Database, changes []api.PackageChange, more map[string][]string) (all []Package, err error) {
	known, err := db.Packages(ctx)
	if err != nil {
		return nil, err
	}
	for _, change := range changes {
		have := find(known, change.Name, change.Arch)
		p := Package{Name: change.Name, Arch: change.Arch, Version: have.Version}
		if p.Authorities, err = readAuthorities(db, p.Name); err != nil {
			return nil, err
		}
		var records []dpkg.Conffile
		if have.Name != "" {
			if records, err = db.Conffiles(ctx, have); err != nil {
				return nil, err
			}
		}
		for _, path := range more[p.Name] {
			if !slices.ContainsFunc(records, func(r dpkg.Conffile) bool { return r.Path == path }) {
				records = append(records, dpkg.Conffile{Path: path, MD5: noSum})
			}
		}
		for _, record := range records {
			c, err := readConffile(db, record)
			if err != nil {
				return nil, err
			}
			p.Files = append(p.Files, c)
		}
		all = append(all, p)
	}
	return all, nil
}

// find returns a package, or the zero value. A removed package has no version.
func find(known []dpkg.Package, name, arch string) dpkg.Package {
	for _, p := range known {
		if p.Name == name && patchset.SameArch(p.Arch, arch) {
			if p.Status == dpkg.ConfigFiles {
				p.Version = ""
			}
			return p
		}
	}
	return dpkg.Package{}
}
