package drafting

import (
	"archive/tar"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record of configuration files
	"encoding/hex"
	"io"
	"slices"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources/deb"
	"redflag/stick"
)

// compareTime is how long an approval may fetch packages to compare their configuration files.
const compareTime = time.Minute

// compareEdited fills in Answer.NewDefaults. Package lists say nothing about configuration files, and machines should
// download no package before the operator has seen the price. So this computer reads the few packages in question.
func (a *Approval) compareEdited(ctx context.Context, packages []api.PatchPackage, plans []plan) {
	ctx, cancel := context.WithTimeout(ctx, compareTime)
	defer cancel()
	for _, p := range plans {
		p.NewDefaults = map[string]bool{}
	}
	bySize := func(x, y api.PatchPackage) int { return cmp.Compare(x.Size, y.Size) }
	for _, x := range slices.SortedFunc(slices.Values(packages), bySize) {
		a.compareWith(ctx, x, plans)
	}
}

// compareWith compares the edited files of one package.
func (a *Approval) compareWith(ctx context.Context, x api.PatchPackage, plans []plan) {
	paths := map[string]bool{}
	for _, p := range plans {
		for _, f := range p.editedOf(x) {
			paths[f.Path] = true
		}
	}
	if len(paths) == 0 || x.SHA256 == "" {
		return
	}
	sums, err := a.defaultsIn(ctx, x.Content, paths)
	if err != nil { // the preview names these files as not compared
		return
	}
	for _, p := range plans {
		for _, f := range p.editedOf(x) {
			if sum, found := sums[f.Path]; found {
				p.NewDefaults[f.Path] = p.NewDefaults[f.Path] || sum != f.Default // two sources may build the same version
			}
		}
	}
}

// editedOf returns the edited files of a package, if the plan installs that version.
func (p plan) editedOf(x api.PatchPackage) (files []api.EditedFile) {
	for _, f := range p.Result.Upgrade.Edited {
		if f.Package == x.Name && p.installs[x.PackageVersion()] {
			files = append(files, f)
		}
	}
	return files
}

// defaultsIn returns the MD5 of each of these paths that a package has.
func (a *Approval) defaultsIn(ctx context.Context, c api.Content, paths map[string]bool) (map[string]string, error) {
	file, err := a.openPackage(ctx, c)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	archive, err := deb.Open(file)
	if err != nil {
		return nil, err
	}
	sums := map[string]string{}
	err = archive.Files(func(h *tar.Header, content io.Reader) (done bool, err error) {
		const maxConffile = 16 << 20
		if !paths[h.Name] || h.Typeflag != tar.TypeReg || h.Size > maxConffile {
			return false, ctx.Err()
		}
		sum := md5.New() //nolint:gosec // dpkg's own record
		_, err = io.Copy(sum, content)
		sums[h.Name] = hex.EncodeToString(sum.Sum(nil))
		return len(sums) == len(paths), cmp.Or(err, ctx.Err())
	})
	return sums, err
}

// openPackage opens a package from the cache, or else through the node's mirror.
func (a *Approval) openPackage(ctx context.Context, c api.Content) (io.ReadCloser, error) {
	if file, err := a.open(c); err == nil {
		return file, nil
	}
	if err := stick.Fetch(ctx, a.Client, c, func(body io.Reader) error { return a.receive(c, body) }); err != nil {
		return nil, err
	}
	return a.open(c)
}
