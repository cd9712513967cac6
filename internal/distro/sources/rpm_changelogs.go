package sources

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/changelog"
	"redflag/internal/distro/sources/repomd"
)

// ErrNotOffered says that the repositories that were searched lack an update.
var ErrNotOffered = errors.New("no repository of the machines has this version any more")

// rpmLogs reads the advisories of repositories, and the changelogs in RPM packages.
type rpmLogs struct {
	files        Files
	due          map[string]bool        // by the name of the package
	repositories map[string]*repository // by URL, and by the hash of the index
}

func rpmChangelogs(files Files, _ []*Update, due map[string]bool) ReadChangelog {
	return (&rpmLogs{files: files, due: due, repositories: map[string]*repository{}}).read
}

// repository holds what a dnf or zypper repository says about the packages whose changelogs are needed.
type repository struct {
	files      map[string]repomd.File // by repomd.Spec; without an address, because mirrors share them
	advisories map[[2]string][]advice // by name and architecture
	err        error
}

// advice is an advisory with the version of a package that resolves it.
type advice struct {
	version  string
	advisory *repomd.Advisory
}

// read reads the changelog of an update, and the advisories of the repository that offers it. Fedora
// keeps only the latest advisory of a package, and CentOS Stream has none.
func (p *rpmLogs) read(ctx context.Context, u *Update) (*changelog.Log, error) {
	var problem error
	for _, url := range u.URLs {
		repo := p.repository(ctx, url)
		file, ok := repo.files[repomd.Spec(u.Name, u.Candidate, u.Arch)]
		if problem = cmp.Or(problem, repo.err); !ok || repo.err != nil {
			continue
		}
		log := &changelog.Log{Kind: api.PackageRPM, Version: u.Candidate}
		for _, a := range repo.advisories[[2]string{u.Name, u.Arch}] {
			log.Advise(a.version, a.advisory)
		}
		err := p.readFile(ctx, file, rpmRoot(url), u.Security, log.ReadRPM)
		if len(log.Advisories) > 0 {
			log.Unread = err != nil
			return log, nil // the advisories are useful even without the changelog
		}
		return log, err
	}
	return nil, cmp.Or(problem, ErrNotOffered)
}

// readFile is Files.Read for a file of the repository at base.
func (p *rpmLogs) readFile(ctx context.Context, f repomd.File, base string, anySize bool, read func(io.Reader) error) (err error) {
	c := f.At(base)
	if f.SHA512 != "" {
		if c, err = p.files.Identify(ctx, c, f.SHA512, anySize); err != nil {
			return err
		}
	}
	return p.files.Read(ctx, c, anySize, read)
}

// repository returns the repository with the index at url. Mirrors with the same index are read once.
func (p *rpmLogs) repository(ctx context.Context, url string) *repository {
	if repo := p.repositories[url]; repo != nil {
		return repo
	}
	if !strings.HasSuffix(url, repomd.IndexPath) {
		return &repository{err: repomd.ErrIndex}
	}
	repo := &repository{files: map[string]repomd.File{}, advisories: map[[2]string][]advice{}}
	index, err := p.files.Latest(ctx, url)
	switch same := p.repositories[index.SHA256]; {
	case err != nil:
		repo.err = err
	case same != nil && same.err == nil:
		repo = same
	default:
		if err := p.readRepository(ctx, repo, rpmRoot(url), index); err != nil {
			repo = &repository{err: err}
		}
		p.repositories[index.SHA256] = repo
	}
	p.repositories[url] = repo
	return repo
}

func (p *rpmLogs) readRepository(ctx context.Context, repo *repository, base string, c api.Content) error {
	var index *repomd.Index
	err := p.files.Read(ctx, c, true, func(r io.Reader) (err error) {
		index, err = repomd.ReadIndex(r)
		return err
	})
	if err != nil {
		return err
	}
	for _, f := range index.Used() { // the list of packages comes first
		switch {
		case f.Kind == repomd.KindPrimary:
			err = p.readFile(ctx, f, base, true, func(r io.Reader) error { return repo.readFiles(r, p.due) })
		case f.Kind == repomd.KindUpdateinfo && len(repo.files) > 0:
			err = p.readFile(ctx, f, base, true, func(r io.Reader) error { return repo.readAdvisories(r, p.due) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (repo *repository) readFiles(r io.Reader, names map[string]bool) error {
	kept := bounded.Kept()
	err := repomd.Packages(r, func(x repomd.Package) {
		if names[x.Name] && kept.Use(x.Memory()) == nil {
			repo.files[x.Spec()] = x.File
		}
	})
	return cmp.Or(err, kept.Err())
}

func (repo *repository) readAdvisories(r io.Reader, names map[string]bool) error {
	kept := bounded.Kept()
	err := repomd.Advisories(r, func(a *repomd.Advisory) {
		size := bounded.Size(a.Text, a.Severity) + bounded.Size(a.References...)
		for _, x := range a.Packages {
			if key := [2]string{x.Name, x.Arch}; names[x.Name] && kept.Use(size+bounded.Size(x.Name, x.Arch, x.Version)) == nil {
				repo.advisories[key], size = append(repo.advisories[key], advice{x.Version, a}), 0
			}
		}
		a.Packages = nil
	})
	return cmp.Or(err, kept.Err())
}
