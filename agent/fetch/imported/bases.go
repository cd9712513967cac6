package imported

import (
	"io"
	"os"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/internal/deltas/pkgbase"
)

// Base is an imported file from which deltas can lead to later versions: a package, or the manifest of an image.
type Base struct {
	File    api.Content     `json:"file"`
	Package pkgbase.Package `json:"package,omitzero"`
	Layers  []api.Content   `json:"layers,omitempty"`
}

// Bases returns the packages and images among the files. It reads the beginning of each.
func (s Store) Bases() (bases []Base) {
	entries, _ := os.ReadDir(s.dir) // most machines have no such folder
	for _, e := range entries {
		b := s.identify(api.Content{SHA256: e.Name(), Size: s.Size(e.Name())})
		if b.Package.Name != "" || len(b.Layers) > 0 {
			bases = append(bases, b)
		}
	}
	return bases
}

func (s Store) identify(c api.Content) Base {
	b := Base{File: c}
	if c.Size == 0 {
		return b
	}
	file, err := os.Open(s.path(c.SHA256))
	if err != nil {
		return b
	}
	defer file.Close()
	b.Package = pkgbase.Identify(file)
	if b.Package.Name != "" || c.Size > registry.MaxManifest {
		return b
	}
	text, _ := io.ReadAll(io.NewSectionReader(file, 0, c.Size)) // a part is no manifest
	manifest, err := registry.ParseManifest(api.ImageObject{Registry: api.DockerHub, Repository: "unknown"}, text)
	if err != nil || manifest.Attestation {
		return b
	}
	for _, layer := range registry.Layers(manifest.Parts) {
		b.Layers = append(b.Layers, api.Content{SHA256: layer.SHA256, Size: layer.Size})
	}
	return b
}
