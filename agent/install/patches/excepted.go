package patches

import (
	"errors"
	"io/fs"
	"os"

	"redflag/agent/host/versions"
	"redflag/api"
	"redflag/internal/base/durable"
)

// dirExcepted has a file for each policy whose last set on this machine had api.PatchSet.Except. The sets themselves
// will not do: the store keeps only the last few, and none that has changed nothing.
const dirExcepted = "excepted"

// NoteExcepted records which packages the policy of a stored set leaves out.
func (p *Installer) NoteExcepted(r versions.Record) error {
	set, err := readSet(p.store.Files(&r, r.FileName))
	if errors.Is(err, fs.ErrNotExist) { // its command has ended before the set was stored
		return nil
	}
	if err != nil || set.Policy == "" {
		return err
	}
	path := p.store.Path(api.PatchesArtifact, dirExcepted, set.Policy)
	if len(set.Except) == 0 {
		return os.RemoveAll(path)
	}
	if err := os.MkdirAll(p.store.Path(api.PatchesArtifact, dirExcepted), 0o700); err != nil {
		return err
	}
	return durable.WriteJSON(path, set.Except)
}

// Excepted returns what NoteExcepted has recorded, by the names of the policies.
func Excepted(store *versions.Store) (map[string][]string, error) {
	files, err := os.ReadDir(store.Path(api.PatchesArtifact, dirExcepted))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := map[string][]string{}
	for _, f := range files {
		if !api.ValidID(f.Name()) { // a crash has left a temporary file
			continue
		}
		var patterns []string
		if err := durable.ReadJSON(store.Path(api.PatchesArtifact, dirExcepted, f.Name()), api.MaxPatchSet, &patterns); err != nil {
			return nil, err
		}
		all[f.Name()] = patterns
	}
	return all, nil
}
