package api

import (
	"net/url"
	"path"
	"regexp"
	"strings"
)

// ImageObject names a part of a container image in a registry: a manifest or a blob.
type ImageObject struct {
	// Registry is the host, with its port if that is not 443. Docker Hub is DockerHub.
	Registry   string `json:"registry"`
	Repository string `json:"repository"`
	// Kind is ImageManifests or ImageBlobs.
	Kind string `json:"kind"`
	// Reference is a digest, sha256:HEX, or for manifests also a tag.
	Reference string `json:"reference"`
}

// DockerHub is the name of Docker's registry in references and in mirror.origins.
const DockerHub = "docker.io"

// The kinds of objects in a registry, as its paths name them.
const (
	ImageManifests = "manifests"
	ImageBlobs     = "blobs"
)

// ImageDescriptor describes an object that its registry gives to everybody.
type ImageDescriptor struct {
	// Content has the registry as its only origin.
	Content
	MediaType string `json:"media_type"`
}

// maxRepository is the longest name of a repository, in bytes.
const maxRepository = 255

var (
	repositoryPattern = regexp.MustCompile(`^[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*(/[a-z0-9]+((\.|_|__|-+)[a-z0-9]+)*)*$`)
	tagPattern        = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9._-]{0,127}$`)
	digestPattern     = regexp.MustCompile(`^[a-z0-9]+([.+_-][a-z0-9]+)*:[a-zA-Z0-9=_-]{32,256}$`)
)

// IsTag reports whether Reference is a tag rather than a digest.
func (o *ImageObject) IsTag() bool { return !strings.Contains(o.Reference, ":") }

// SHA256 returns the SHA-256 that Reference names, or "" if it is a tag or another type of digest.
func (o *ImageObject) SHA256() string {
	if sum, ok := strings.CutPrefix(o.Reference, "sha256:"); ok && ValidSHA256(sum) {
		return sum
	}
	return ""
}

// Validate returns a CodeInvalid error if o names no object.
func (o *ImageObject) Validate() error {
	u, err := url.Parse("//" + o.Registry)
	switch {
	case err != nil || u.Host != o.Registry || !isHost(u.Hostname()) || strings.HasSuffix(o.Registry, ":") || o.Registry != strings.ToLower(o.Registry):
		return Errorf(CodeInvalid, "%.100q is not a registry", o.Registry).WithHint("write a host such as ghcr.io, or HOST:PORT")
	case len(o.Repository) > maxRepository || !repositoryPattern.MatchString(o.Repository):
		return Errorf(CodeInvalid, "%.100q is not a repository", o.Repository).WithHint("write it in lower case, such as library/debian")
	case o.SHA256() != "" && (o.Kind == ImageManifests || o.Kind == ImageBlobs):
	case !strings.HasPrefix(o.Reference, "sha256:") && digestPattern.MatchString(o.Reference) && (o.Kind == ImageManifests || o.Kind == ImageBlobs): // few images use other digests
	case o.Kind != ImageManifests || !tagPattern.MatchString(o.Reference):
		return Errorf(CodeInvalid, "%.100q is not a reference to %.20q", o.Reference, o.Kind).WithHint("write a tag, or sha256: and 64 hex digits")
	}
	return nil
}

// ImageManifest returns the manifest of an image: of REGISTRY/REPOSITORY, and a tag or digest.
func ImageManifest(image, reference string) (ImageObject, error) {
	registry, repository, _ := strings.Cut(image, "/")
	o := ImageObject{Registry: registry, Repository: repository, Kind: ImageManifests, Reference: reference}
	if !o.IsTag() && o.SHA256() == "" {
		return o, Errorf(CodeInvalid, "%.100q is not a reference to an image", reference).WithHint("write a tag, or sha256: and 64 hex digits")
	}
	return o, o.Validate()
}

// PinnedImage parses REGISTRY/REPOSITORY@sha256:HEX and returns the object for that manifest.
func PinnedImage(text string) (ImageObject, error) {
	image, digest, _ := strings.Cut(text, "@")
	if !strings.HasPrefix(digest, "sha256:") {
		return ImageObject{}, Errorf(CodeInvalid, "image %.200q has no digest", text).WithHint("write REGISTRY/REPOSITORY@sha256: and 64 hex digits")
	}
	return ImageManifest(image, digest)
}

// URL returns the object as an origin of Content.
func (o *ImageObject) URL() string {
	return "https://" + o.Registry + "/v2/" + o.Repository + "/" + o.Kind + "/" + o.Reference
}

// ImageObjectOf returns the object that the path of a request to a registry names, without
// the registry.
func ImageObjectOf(urlPath string) (ImageObject, bool) {
	rest, ok := strings.CutPrefix(urlPath, "/v2/")
	if !ok {
		return ImageObject{}, false
	}
	dir, ref := path.Split(rest)
	repository, kind := path.Split(strings.TrimSuffix(dir, "/"))
	o := ImageObject{Repository: strings.TrimSuffix(repository, "/"), Kind: kind, Reference: ref}
	return o, ref != "" && o.Repository != "" && (kind == ImageManifests || kind == ImageBlobs)
}

// ImageOrigin returns the object that an origin of Content names, if it is in a registry.
// The registry decides for each repository who may have the object.
func ImageOrigin(origin string) (ImageObject, bool) {
	u, err := url.Parse(origin)
	if err != nil || u.Scheme != "https" || u.RawQuery != "" {
		return ImageObject{}, false
	}
	o, ok := ImageObjectOf(u.Path)
	o.Registry = u.Host
	return o, ok && o.SHA256() != "" && o.Validate() == nil
}

// Registry returns the usual name of the registry at a host: Docker Hub has several.
func Registry(host string) string {
	switch host = strings.ToLower(host); host {
	case "index.docker.io", "registry-1.docker.io":
		return DockerHub
	}
	return host
}

// ImageUse is a container image on machines, as their last scans have found it.
type ImageUse struct {
	MachineImage
	Machines int `json:"machines"`
	// Agents are some of these machines.
	Agents []string `json:"agents"`
}
