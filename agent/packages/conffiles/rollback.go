package conffiles

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"redflag/agent/packages/dpkg"
	"redflag/api"
)

// Rollback has the configuration of each package at the start of a rollback, and at its end.
type Rollback struct {
	From []Package `json:"from"`
	To   []Package `json:"to"`
}

// Plan decides what the changes of a rollback do to the configuration. saved is what Read has returned before the install,
// and may be empty. immediate says that the install has only just run, so that all differences are its work.
func Plan(ctx context.Context, db dpkg.Database, changes []api.PackageChange, saved []Package, immediate bool) (*Rollback, error) {
	var before []Package
	authorities := map[string]File{}
	paths := map[string][]string{}
	for _, c := range changes {
		if i := slices.IndexFunc(saved, func(p Package) bool { return p.Is(c.Name, c.Arch, c.Version) }); i >= 0 {
			before = append(before, saved[i])
			authorities[c.Name] = saved[i].Authorities
			for _, f := range saved[i].Files {
				paths[c.Name] = append(paths[c.Name], f.Path)
			}
		}
	}
	from, err := read(ctx, db, changes, paths)
	if err != nil {
		return nil, err
	}
	r := &Rollback{From: from}
	old := byPath(before)
	current := byPath(from)
	for i, c := range changes {
		to := Package{Name: c.Name, Arch: c.Arch, Version: c.Version}
		to.Authorities = authoritiesBefore(db, authorities[c.Name], from[i].Authorities)
		for _, f := range from[i].Files {
			now := current[f.Path]
			was, known := old[f.Path]
			switch {
			case known && immediate:
				if !now.File.Missing && !now.isDefault() && !reflect.DeepEqual(was.entry(), now.entry()) { // by a script, or by somebody who tries a repair
					was.Aside = now.aside()
				}
				to.Files = append(to.Files, was)
			case known:
				to.Files = append(to.Files, withLaterEdits(was, now))
			case now.Dropped && now.File.Missing: // dpkg restores it
			case now.Obsolete || !now.isDefault(): // dpkg handles an unchanged default
				to.Files = append(to.Files, now)
			}
		}
		r.To = append(r.To, to)
	}
	return r, nil
}

// byPath returns the record of each file's owner. A file can move from one package to another.
func byPath(packages []Package) map[string]conffile {
	all := map[string]conffile{}
	for _, p := range packages {
		for _, c := range p.Files {
			if other, ok := all[c.Path]; !ok || other.Sum == noSum || c.shipped() {
				all[c.Path] = c
			}
		}
	}
	return all
}

// shipped reports whether the package has the file in its present version.
func (c conffile) shipped() bool { return c.Sum != noSum && !c.Obsolete }

// withLaterEdits returns a file as it was before the install, unless an administrator has changed it since.
func withLaterEdits(was, now conffile) conffile {
	added := was.Sum == noSum && was.File.Missing
	dropped := now.Sum == noSum || now.Dropped
	switch {
	case now.File.Missing && was.Obsolete && now.Obsolete && !dropped: // deleted by an administrator, or by a script's plain rm
		if !was.isDefault() {
			now.Aside = was.aside()
		}
		return now
	case now.File.Missing && !now.shipped(): // the install has removed it
		return was
	case added && now.isDefault() && now.Link.Path == "":
		return was
	case added:
		return now
	case dropped && was.Sum != noSum && !was.Dropped && !reflect.DeepEqual(was.entry(), now.entry()): // the install has replaced it
		was.Aside = now.aside()
		return was
	case was.isDefault() && now.isDefault():
		now.File.Content = was.File.Content
	}
	now.New = was.New
	now.Sum = was.Sum
	now.Obsolete = was.Obsolete
	if now.Dist.Path == was.Dist.Path {
		now.Dist = was.Dist
	}
	return now
}

// entry returns the file or the link at the path itself.
func (c conffile) entry() File {
	if c.Link.Path != "" {
		return c.Link
	}
	return c.File
}

// aside returns a copy of the entry, with a suffix that the readers of configuration directories commonly ignore.
func (c conffile) aside() File {
	f := c.entry()
	if f.Path == "" || f.Missing {
		return File{}
	}
	f.Path += ".rollback.dpkg-old"
	return f
}

// Begin is called before dpkg runs, because the scripts of a package start its service. A package that
// will be removed keeps its files for now: it may need them to stop.
func (r *Rollback) Begin(ctx context.Context, db dpkg.Database) error {
	return restore(ctx, db, slices.DeleteFunc(slices.Clone(r.To), func(p Package) bool { return p.Version == "" }))
}

// End is called after dpkg has run. A package that dpkg has not rolled back gets the configuration that it had
// before Begin.
func (r *Rollback) End(ctx context.Context, db dpkg.Database) error {
	known, err := db.Packages(ctx)
	if err != nil {
		return err
	}
	wanted := slices.Clone(r.To)
	for i, p := range r.To {
		if find(known, p.Name, p.Arch).Version != p.Version {
			wanted[i] = r.From[i]
		}
	}
	return restore(ctx, db, wanted)
}

func restore(ctx context.Context, db dpkg.Database, packages []Package) (err error) {
	for _, p := range packages {
		for _, c := range p.Files {
			err = errors.Join(err, c.restore())
		}
		err = errors.Join(err, p.Authorities.Restore())
	}
	return errors.Join(err, restoreSums(ctx, db, packages))
}
