package rpm

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/distro/sources/repomd"
)

// errRefused means that a repository does not give a package to this machine, lacks it, or has a wrong file.
var errRefused = errors.New("the repository does not deliver the package")

// fetch returns the path of a new, verified copy of a file. The machine's own repository provides the packages
// that the mesh cannot have: nodes lack its secrets, and know only approved packages by their SHA-512.
func (f *Frozen) fetch(ctx context.Context, file *frozenFile) (string, error) {
	c := file.At(file.from.Root())
	for _, p := range f.approved[file.Name] {
		if p.Version == file.Version && p.Arch == file.Arch && p.Size == c.Size && (c.SHA256 == "" || p.SHA256 == "" && file.from.HasSecret()) {
			c.SHA256 = p.SHA256
		}
	}
	var ofMesh error
	if c.SHA256 != "" {
		request := f.bases.Request(api.PatchPackage{Name: file.Name, Version: file.Version, Arch: file.Arch, Content: c})
		request.Direct = !file.from.HasSecret()
		name, err := f.fromMesh(ctx, request, file.File)
		needsRepository := file.SHA512 != "" || file.from.HasSecret() || local.NodesLack(err)
		if err == nil || local.IsHeld(err) || file.Name == "" || !needsRepository {
			return name, err
		}
		ofMesh = err
	}
	name, err := f.fromRepository(ctx, file, c)
	switch {
	case err == nil || file.Name == "":
		return name, err
	case isRefusal(err, ofMesh):
		return "", fmt.Errorf("%w: %w", errRefused, err)
	case ofMesh != nil:
		return "", fmt.Errorf("%w; %w", err, ofMesh)
	}
	return "", err
}

// isRefusal reports whether another try would not get a package either. During an outage, the nodes may have a file that
// its repository has replaced, and a wrong file may be the login page of a hotspot.
func isRefusal(ofRepository, ofMesh error) bool {
	code := api.CodeOf(ofRepository)
	bad := code == api.CodeNotFound || errors.Is(ofRepository, repomd.ErrChecksum)
	return code == api.CodeDenied || (bad && (ofMesh == nil || local.NodesLack(ofMesh)))
}

// fromRepository returns the path of a new, verified copy of a file from the machine's own repository.
func (f *Frozen) fromRepository(ctx context.Context, file *frozenFile, c api.Content) (string, error) {
	name := f.newName()
	err := f.agent.GetFromRepository(ctx, local.RepositoryFile{BaseURL: file.from.Reveal().String(), URL: c.Origins[0], Size: c.Size}, name)
	if err != nil {
		return "", err
	}
	return name, verify(name, file.File)
}

func (f *Frozen) newName() string { return filepath.Join(f.dir, strconv.FormatInt(f.count.Add(1), 10)) }

// fromMesh returns the path of a new file with this content, which has the checksum of want.
func (f *Frozen) fromMesh(ctx context.Context, r local.Request, want repomd.File) (string, error) {
	name := f.newName()
	if err := f.agent.GetUpdate(ctx, r, name, func(int64) {}); err != nil {
		return "", err
	}
	return name, verify(name, want)
}
