package registry

import (
	"encoding/json"
	"errors"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"redflag/api"
)

const (
	// MaxManifest is the maximum size of a manifest in bytes. Common registries have the same limit.
	MaxManifest = 4 << 20
	// MaxParts bounds the manifests and blobs of an image.
	MaxParts = 1024
)

// Manifest is an image, or an index of images.
type Manifest struct {
	// MediaType is derived from the manifest's text, because a digest does not cover the response headers.
	MediaType types.MediaType
	Parts     []Part
	// Attestation says that it only describes how another image was built.
	Attestation bool
}

// Part is a manifest or a blob that a manifest names.
type Part struct {
	Object   api.ImageObject
	Size     int64
	Platform *v1.Platform // nil for any
	// Attests is the digest of the image of which this part is the attestation, or "".
	Attests string
}

// Content returns the part as the mesh carries it. SHA256 is empty if the digest uses another algorithm.
func (p Part) Content() api.Content {
	return api.Content{SHA256: p.Object.SHA256(), Size: p.Size, Origins: []string{p.Object.URL()}}
}

// RunsOn reports whether the part is an image for Linux on an architecture, as GOARCH names it.
func (p Part) RunsOn(arch string) bool {
	return p.Platform != nil && p.Platform.OS == "linux" && p.Platform.Architecture == arch
}

// Select returns the parts that keep accepts, and the attestations of these: Docker pulls them with an image, and
// fails without them.
func Select(parts []Part, keep func(Part) bool) []Part {
	kept := map[string]bool{}
	for _, p := range parts {
		kept[p.Object.Reference] = kept[p.Object.Reference] || keep(p)
	}
	return slices.DeleteFunc(slices.Clone(parts), func(p Part) bool { return !kept[p.Object.Reference] && !kept[p.Attests] })
}

// descriptor is v1.Descriptor with any kind of digest.
type descriptor struct {
	MediaType   string       `json:"mediaType"`
	Digest      string       `json:"digest"`
	Size        int64        `json:"size"`
	URLs        []string     `json:"urls"`
	Platform    *v1.Platform `json:"platform"`
	Annotations struct {
		Attests string `json:"vnd.docker.reference.digest"`
	} `json:"annotations"`
}

// ParseManifest parses the text of the manifest o. It leaves out layers that engines download from
// addresses outside the registry.
func ParseManifest(o api.ImageObject, text []byte) (m Manifest, err error) {
	var fields struct {
		MediaType types.MediaType `json:"mediaType"`
		Config    *descriptor     `json:"config"`
		Layers    []descriptor    `json:"layers"`
		Manifests []descriptor    `json:"manifests"`
	}
	if err := json.Unmarshal(text, &fields); err != nil {
		return m, err
	}
	switch {
	case fields.MediaType != "":
		m.MediaType = fields.MediaType
	case fields.Manifests != nil && fields.Config == nil:
		m.MediaType = types.OCIImageIndex
	case fields.Config != nil && fields.Manifests == nil:
		m.MediaType = types.OCIManifestSchema1
	default:
		return m, errors.New("it is neither an image nor an index")
	}
	m.Attestation = len(fields.Layers) > 0 && fields.Layers[0].MediaType == "application/vnd.in-toto+json"
	kind, named := api.ImageBlobs, fields.Layers
	if m.MediaType.IsIndex() {
		kind, named = api.ImageManifests, fields.Manifests
	} else if fields.Config != nil {
		named = append([]descriptor{*fields.Config}, named...)
	}
	for _, d := range named {
		o.Kind, o.Reference = kind, d.Digest
		if !o.IsTag() && o.Validate() == nil && d.Size >= 0 && len(d.URLs) == 0 {
			m.Parts = append(m.Parts, Part{o, d.Size, d.Platform, d.Annotations.Attests})
		}
	}
	return m, nil
}
