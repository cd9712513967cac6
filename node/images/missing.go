package images

import (
	"errors"

	"redflag/api"
	"redflag/node/missing"
)

// Files implements missing.Keeper.
func (k *Keeper) Files() (files []missing.File) {
	p, _ := k.replan() // a machine asks for the layers as soon as this node has their manifest
	for o, part := range p.parts {
		c := api.Content{SHA256: o.SHA256(), Size: part.Size, Origins: []string{o.URL()}}
		name := o.Registry + "/" + o.Repository + "@" + o.Reference
		files = append(files, missing.File{Content: c, Name: name, Artifact: part.of.artifact, Version: part.of.name})
	}
	return files
}

// Has implements missing.Keeper.
func (k *Keeper) Has(f missing.File) bool { return k.cfg.Mirror.Complete(f.Content) }

// Take implements missing.Keeper. The part counts as public: a machine brings no other. One that lies gives away only what
// it has itself, and nodes still refuse the part while its registry asks for credentials.
func (k *Keeper) Take(f missing.File, path string) (err error) {
	p, _ := k.replan()
	for o := range p.parts {
		if o.SHA256() == f.SHA256 {
			err = errors.Join(err, k.NotePublic(o, api.Content{SHA256: f.SHA256, Size: f.Size, Origins: []string{o.URL()}}))
		}
	}
	if err != nil {
		return err
	}
	return k.cfg.Mirror.Take(f, path)
}
