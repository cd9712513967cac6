package bring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/containers/registry"
	"redflag/internal/wire/bringproto"
	"redflag/p2p/contentstore"
	"redflag/payload/pack"
	"redflag/trust"
)

// Files has what this machine could bring. Every field is required.
type Files struct {
	// Target returns a signed target, which it verifies.
	Target    func(ctx context.Context, path string) (trust.Target, error)
	Installed func() ([]api.Installed, error)
	Swarm     Swarm
	// HasRebuilt reports whether this machine has a payload that is in no swarm, by its SHA-256.
	HasRebuilt func(sha256 string) bool
	// OpenRebuilt verifies and opens such a payload. The reader fails if the file changes afterwards.
	OpenRebuilt func(sha256 string) (io.ReadCloser, error)
	// Contents has the packages, lists and parts of images.
	Contents *contentstore.Store
}

// Swarm has the payloads, as they were published.
type Swarm interface {
	Complete() []string
	Has(infoHash string) bool
	Open(infoHash string) (io.ReadSeekCloser, error)
}

// file is a file that this machine may bring.
type file struct {
	api.Content
	key    string
	target string // the path of the signed target that names it
	open   func() (io.ReadCloser, error)
}

// verified is an open file that needs no further check, because it comes from Files.OpenRebuilt.
type verified struct{ io.ReadCloser }

// openAt verifies a file, and opens it at an offset. A file that has changed on the disk must not leave the machine.
func (f *file) openAt(offset int64) (io.ReadCloser, error) {
	if offset < 0 || offset > f.Size {
		return nil, fmt.Errorf("the node asks for the bytes from %d on, of %d", offset, f.Size)
	}
	content, err := f.open()
	if err != nil {
		return nil, err
	}
	if onDisk, ok := content.(*os.File); ok { // it may be an installed file, which can change during the upload
		content = durable.Watch(onDisk)
	}
	if _, ok := content.(verified); !ok {
		if err := f.copyTo(io.Discard); err != nil {
			return nil, errors.Join(err, content.Close())
		}
	}
	if _, err := io.CopyN(io.Discard, content, offset); err != nil {
		return nil, errors.Join(err, content.Close())
	}
	return content, nil
}

// copyTo copies a file, and returns an error unless it has its SHA-256.
func (f *file) copyTo(w io.Writer) error {
	content, err := f.open()
	if err != nil {
		return err
	}
	defer content.Close()
	return trust.CopyVerified(w, content, f.Size, f.SHA256)
}

// find returns the files of a list that this machine may bring, by key. That a signed version names a file is only the node's
// claim, so find checks it. The error is for the versions whose signature it could not check.
func (fs *Files) find(ctx context.Context, list bringproto.List) (map[string]file, error) {
	found, here := map[string]file{}, fs.here()
	var unchecked error
	for path, keys := range list.Keys {
		if !here[path] && !slices.ContainsFunc(keys, func(key string) bool { return here[key] }) {
			continue // without a look at the signatures, which costs requests
		}
		target, err := fs.Target(ctx, path)
		if err != nil {
			unchecked = fmt.Errorf("check %.200s: %w", path, err)
			continue
		}
		for _, f := range slices.Concat(fs.payloads(target), fs.ofPatchSet(target), fs.ofImages(target)) {
			if slices.Contains(keys, f.key) {
				f.target = path
				found[f.key] = f
			}
		}
	}
	return found, unchecked
}

// here returns the keys of all files of this machine, and the paths of its installed versions.
func (fs *Files) here() map[string]bool {
	here := map[string]bool{}
	for _, infoHash := range fs.Swarm.Complete() {
		here[bringproto.Key(infoHash)] = true
	}
	for _, item := range fs.Contents.Items() {
		here[bringproto.Key(item.SHA256)] = true
	}
	installed, _ := fs.Installed() // the poll reports the error
	for _, in := range installed {
		here[api.TargetPath(in.Name, in.Version)] = true
	}
	return here
}

// payloads returns the file of a target, in both formats if it is a delta, as far as this machine has it.
func (fs *Files) payloads(target trust.Target) (files []file) {
	forms := []trust.Target{target}
	if compact, ok := target.Compact(); ok {
		forms = append(forms, compact)
	}
	for _, t := range forms {
		f := file{Content: api.Content{SHA256: t.SHA256, Size: t.Length}, key: bringproto.Key(t.Custom.InfoHash)}
		f.open = func() (io.ReadCloser, error) {
			if fs.Swarm.Has(t.Custom.InfoHash) {
				return fs.Swarm.Open(t.Custom.InfoHash)
			}
			content, err := fs.OpenRebuilt(t.SHA256)
			if err != nil {
				return nil, err
			}
			return verified{content}, nil
		}
		if fs.hasPayload(t) {
			files = append(files, f)
		}
	}
	return files
}

// hasPayload reports whether this machine has the file of a target. It does not read the file: the upload verifies it.
func (fs *Files) hasPayload(t trust.Target) bool {
	if !fs.Swarm.Has(t.Custom.InfoHash) {
		return fs.HasRebuilt(t.SHA256)
	}
	content, err := fs.Swarm.Open(t.Custom.InfoHash)
	return err == nil && content.Close() == nil
}

// ofPatchSet returns the files that a patch set names, if this machine has the set. A package counts only if it came from the
// cluster. The indexes of a set always did: a node has frozen them.
func (fs *Files) ofPatchSet(target trust.Target) (files []file) {
	if target.Custom.Name != api.PatchesArtifact {
		return nil
	}
	set, err := fs.readPatchSet(target)
	if err != nil {
		return nil
	}
	for _, c := range set.IndexFiles() {
		if f, ok := fs.content(c.SHA256); ok {
			files = append(files, f)
		}
	}
	for _, p := range set.Packages {
		if f, ok := fs.content(p.SHA256); ok && fs.Contents.IsCommon(p.SHA256) {
			files = append(files, f)
		}
	}
	return files
}

func (fs *Files) readPatchSet(target trust.Target) (*api.PatchSet, error) {
	length, sum := target.Content()
	if length > api.MaxPatchSet {
		return nil, errors.New("the patch set is too large")
	}
	set := file{Content: api.Content{SHA256: sum, Size: length}, open: func() (io.ReadCloser, error) { return fs.openDecoded(target) }}
	var text bytes.Buffer
	if err := set.copyTo(&text); err != nil {
		return nil, err
	}
	return api.ReadPatchSet(&text)
}

// openDecoded opens a payload in the form that is installed.
func (fs *Files) openDecoded(target trust.Target) (io.ReadCloser, error) {
	length, sum := target.Content()
	if !fs.Swarm.Has(target.Custom.InfoHash) {
		return fs.OpenRebuilt(sum)
	}
	content, err := fs.Swarm.Open(target.Custom.InfoHash)
	if err != nil || target.Custom.Coding == nil {
		return content, err
	}
	defer content.Close()
	unpacked, err := pack.NewReader(content, length)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(unpacked)
	return io.NopCloser(bytes.NewReader(text)), errors.Join(err, unpacked.Close())
}

// ofImages returns the public parts of the images that a version runs, as far as this machine has their manifests.
func (fs *Files) ofImages(target trust.Target) (files []file) {
	if target.Custom.Install == nil {
		return nil
	}
	var parts []api.ImageObject
	for _, image := range target.Custom.Install.Images {
		if o, err := api.PinnedImage(image); err == nil {
			parts = append(parts, o)
		}
	}
	most := len(parts) * registry.MaxParts
	for i := 0; i < min(len(parts), most); i++ {
		f, ok := fs.content(parts[i].SHA256())
		if !ok {
			continue
		}
		if fs.Contents.IsCommon(f.SHA256) {
			files = append(files, f)
		}
		parts = append(parts, namedBy(parts[i], f)...)
	}
	return files
}

// namedBy returns the objects that a part names, if it is a manifest.
func namedBy(o api.ImageObject, f file) (named []api.ImageObject) {
	var text bytes.Buffer
	if o.Kind != api.ImageManifests || f.Size > registry.MaxManifest || f.copyTo(&text) != nil {
		return nil
	}
	manifest, _ := registry.ParseManifest(o, text.Bytes()) // a manifest in an unknown format has no parts
	for _, p := range manifest.Parts {
		named = append(named, p.Object)
	}
	return named
}

// content returns a file of the package cache, if it is complete.
func (fs *Files) content(sha256 string) (_ file, ok bool) {
	item, ok := fs.Contents.Get(sha256)
	if !ok || !fs.Contents.Ready(item) {
		return file{}, false
	}
	open := func() (io.ReadCloser, error) { return fs.Contents.Peek(item) }
	return file{Content: api.Content{SHA256: sha256, Size: item.Size}, key: bringproto.Key(sha256), open: open}, true
}
