package compose

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"redflag/api"
)

// pinnedService is a service's entry in the last override file.
type pinnedService struct {
	Image string `yaml:"image"`
	// PullPolicy lets a rollback work while the registry cannot be reached.
	PullPolicy string                      `yaml:"pull_policy"`
	Labels     map[string]string           `yaml:"labels"`
	Volumes    []types.ServiceVolumeConfig `yaml:"volumes,omitempty"` // the images that the service mounts
}

// Labels of containers.
const (
	labelArtifact = "redflag.artifact" // the artifact that owns the container
	labelFiles    = "redflag.files"    // changes with the published files that the service uses
)

// pinned returns an override that names each image by digest, and the images of the services that
// are enabled.
func pinned(ctx context.Context, l *loader, p *types.Project, pin Pin) (override []byte, images []string, err error) {
	digests, enabled, services := map[string]string{}, map[string]bool{}, map[string]pinnedService{}
	digest := func(service, image string, on bool) (string, error) {
		if l.perMachine[image] {
			return "", api.Errorf(api.CodeInvalid, "the image of service %s depends on a label or on a variable that is not set, so it cannot be pinned", service).
				WithHint("set the variable here; machines with different images need different versions")
		}
		if digests[image] == "" {
			d, err := pin(ctx, image)
			if err != nil {
				return "", fmt.Errorf("service %s: %w", service, err)
			}
			digests[image] = d
		}
		if on {
			enabled[digests[image]] = true
		}
		return digests[image], nil
	}
	all := p.AllServices()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		s := all[name]
		_, on := p.Services[name]
		if !on && s.Image == "" {
			continue
		}
		if err := publishable(&s); err != nil {
			return nil, nil, err
		}
		files, err := l.uses(p, &s)
		if err != nil {
			return nil, nil, err
		}
		out := pinnedService{PullPolicy: types.PullPolicyMissing, Labels: map[string]string{labelArtifact: l.artifact}}
		if files != "" {
			out.Labels[labelFiles] = files
		}
		if out.Image, err = digest(name, s.Image, on); err != nil {
			return nil, nil, err
		}
		for _, v := range s.Volumes {
			if v.Type != types.VolumeTypeImage {
				continue
			}
			if v.Source, err = digest(name, v.Source, on); err != nil {
				return nil, nil, err
			}
			out.Volumes = append(out.Volumes, v)
		}
		services[name] = out
	}
	if len(enabled) == 0 {
		return nil, nil, api.Errorf(api.CodeInvalid, "the Compose project has no services").WithHint("services with a profile need COMPOSE_PROFILES in .env")
	}
	override, err = yaml.Marshal(map[string]any{"services": services})
	return override, slices.Sorted(maps.Keys(enabled)), err
}

// tagOf returns the tag that an image's name gives or implies, or "" if it has only a digest.
func tagOf(image string) string {
	name, _, hasDigest := strings.Cut(image, "@")
	_, tag, hasTag := strings.Cut(name[strings.LastIndex(name, "/")+1:], ":")
	if !hasTag && !hasDigest {
		return "latest"
	}
	return tag
}

// publishable returns an error if machines could not run a service.
func publishable(s *types.ServiceConfig) error {
	switch {
	case s.Provider != nil:
		return api.Errorf(api.CodeInvalid, "service %s uses provider:, which RedFlag does not support", s.Name)
	case s.Image == "" && s.Build != nil:
		return api.Errorf(api.CodeInvalid, "service %s is built on the machine", s.Name).WithHint("build and push its image, and name it with image:")
	case s.Image == "":
		return api.Errorf(api.CodeInvalid, "service %s has no image", s.Name).WithHint("a variable in its name may not be set here")
	case slices.ContainsFunc(s.PreStart, func(h types.PreStartHook) bool { return h.Image != "" && h.Image != s.Image }):
		return api.Errorf(api.CodeInvalid, "service %s has a pre_start hook with an image of its own, which cannot be pinned", s.Name).
			WithHint("make it a service, on which %s depends with service_completed_successfully", s.Name)
	}
	return nil
}

// uses returns a digest of the published files that a service uses, so that Compose replaces the service's
// container when one of them changes. It returns an error if machines would lack a file.
func (l *loader) uses(p *types.Project, s *types.ServiceConfig) (string, error) {
	paths, err := l.publishedFor(p, s)
	if err != nil {
		return "", err
	}
	var inline strings.Builder // Compose copies inline content only into new containers
	for _, r := range s.Configs {
		inline.WriteString(p.Configs[r.Source].Content)
	}
	for _, r := range s.Secrets {
		inline.WriteString(p.Secrets[r.Source].Content)
	}
	if len(paths) == 0 && inline.Len() == 0 {
		return "", nil
	}
	slices.Sort(paths)
	return l.digest(inline.String(), slices.Compact(paths))
}

// digest returns a short digest of text and of the files at paths, including all files and links in directories.
func (l *loader) digest(text string, paths []string) (string, error) {
	sum := sha256.New()
	sum.Write([]byte(text))
	root, err := filepath.EvalSymlinks(l.root)
	if err != nil {
		return "", err
	}
	for _, path := range paths {
		if target, err := filepath.EvalSymlinks(path); err == nil { // the engine mounts the link's target
			if rel, err := filepath.Rel(root, target); err == nil && filepath.IsLocal(rel) {
				path = filepath.Join(l.root, rel)
			}
		}
		err := filepath.WalkDir(path, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			rel, _ := l.published(name)
			fmt.Fprintf(sum, "%s %v %d\n", rel, info.Mode(), info.Size())
			if d.Type() == fs.ModeSymlink {
				target, err := os.Readlink(name)
				sum.Write([]byte(target))
				return err
			}
			f, err := os.Open(name) //nolint:gosec // a directory of the publisher
			if err != nil {
				return err
			}
			_, err = io.Copy(sum, f)
			return errors.Join(err, f.Close())
		})
		if err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(sum.Sum(nil))[:16], nil
}
