package rpm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/repomd"
)

// MaxConcurrent is the number of files that the agent gets for a package manager at the same time.
const MaxConcurrent = 32

// Cache is where a package manager keeps the files of one repository. It takes a correct file from there, and fetches the others.
type Cache struct {
	Repository
	// Lists is the directory with the index and its lists.
	Lists string
	// Wants returns the path at which the package manager looks for a package that it is about to install, or "".
	Wants func(*repomd.Package) string
}

// Fill puts the wanted packages into caches. It tries all of them: an unreadable repository must not keep the others from
// using the mesh.
func Fill(ctx context.Context, agent *local.Agent, caches []Cache) (err error) {
	installed, _ := Installed(ctx, "rpm") // without them, packages come whole
	bases := NewBases(installed)
	var packages []api.PatchPackage
	var paths []string
	for _, c := range caches {
		if len(c.Addresses) == 0 {
			continue
		}
		err = errors.Join(err, listed(c.Lists, func(p repomd.Package) {
			bases.note(&p, c.Addresses[0])
			path := c.Wants(&p)
			if path == "" || p.SHA256 == "" {
				return
			}
			if info, err := os.Stat(path); err != nil || info.Size() != p.Size {
				packages, paths = append(packages, api.PatchPackage{Name: p.Name, Version: p.Version, Arch: p.Arch, Content: c.content(&p)}), append(paths, path)
			}
		}))
	}
	var group errgroup.Group
	group.SetLimit(MaxConcurrent)
	problems := make([]error, len(packages))
	for i, p := range packages {
		group.Go(func() error {
			if err := put(ctx, agent, bases.Request(p), paths[i]); err != nil {
				problems[i] = fmt.Errorf("%s: %w", filepath.Base(paths[i]), err)
			}
			return nil
		})
	}
	return errors.Join(group.Wait(), errors.Join(problems...), err)
}

// content returns the file of a package, at the best mirrors of the repository.
func (r *Repository) content(p *repomd.Package) api.Content {
	c := api.Content{SHA256: p.SHA256, Size: p.Size}
	for _, a := range r.Addresses[:min(len(r.Addresses), api.MaxContentOrigins)] {
		c.Origins = append(c.Origins, p.At(a.Root()).Origins...)
	}
	return c
}

func put(ctx context.Context, agent *local.Agent, r local.Request, path string) error {
	if agent.Silent() {
		return errors.New("the agent does not respond")
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := agent.GetUpdate(ctx, r, path, func(int64) {}); err != nil {
		return err
	}
	return Verify(path, r.SHA256)
}

// listed calls do with the packages of a repository, according to the lists in a directory.
func listed(dir string, do func(repomd.Package)) error {
	b, err := durable.ReadFile(filepath.Join(dir, repomd.IndexName), repomd.MaxIndex)
	if err != nil {
		return err
	}
	index, err := repomd.ParseIndex(b)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(index.Files, func(f repomd.File) bool {
		_, err := os.Stat(filepath.Join(dir, f.Name()))
		return err == nil && (f.Kind == repomd.KindPrimary || f.Kind == repomd.KindPrimary+"_zck")
	})
	if at < 0 {
		return fmt.Errorf("%s has no list of packages", dir)
	}
	list, err := os.Open(filepath.Join(dir, index.Files[at].Name()))
	if err != nil {
		return err
	}
	defer list.Close()
	return repomd.Packages(list, do)
}
