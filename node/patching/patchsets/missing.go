package patchsets

import (
	"cmp"

	"redflag/node/missing"
	"redflag/p2p/contentstore"
)

// Files implements missing.Keeper.
func (p *PatchSets) Files() (files []missing.File) {
	p.refresh() // a machine asks for the files of a set as soon as this node has its payload
	for _, k := range p.sets() {
		for _, c := range k.contents {
			name := cmp.Or(contentstore.ItemOf(c).Name, c.SHA256)
			files = append(files, missing.File{Content: c, Name: name, Artifact: k.artifact.Name, Version: k.artifact.Version})
		}
	}
	return files
}

// Has implements missing.Keeper.
func (p *PatchSets) Has(f missing.File) bool { return p.Mirror.Complete(f.Content) }

// Take implements missing.Keeper.
func (p *PatchSets) Take(f missing.File, path string) error { return p.Mirror.Take(f, path) }
