package images

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
)

// Engine is a program that pulls images.
type Engine string

// The engines whose configuration this package writes. Podman's is also that of Skopeo,
// Buildah and CRI-O.
const (
	Docker     Engine = "docker"
	Podman     Engine = "podman"
	Containerd Engine = "containerd"
	K3s        Engine = "k3s"
)

// Engines lists all engines.
var Engines = []Engine{Docker, Podman, Containerd, K3s}

// DefaultRegistries are those that Podman fetches from by the agent, unless it is told others:
// it needs a list.
var DefaultRegistries = []string{api.DockerHub, "ghcr.io", "quay.io", "registry.k8s.io", "mcr.microsoft.com", "public.ecr.aws"}

// Files of the engines below the root of a machine. The directory of each exists if the engine
// is installed.
const (
	dockerFile = "etc/docker/daemon.json"
	podmanFile = "etc/containers/registries.conf.d/95-redflag.conf"
)

// dockerSnap exists below the root of a machine that has Docker as a snap.
const dockerSnap = "var/snap/docker/current"

// maxConfig bounds a configuration file, in bytes.
const maxConfig = 1 << 20

// Change is a change of one file.
type Change struct {
	Path string
	// Text is the new content; nil to delete the file.
	Text []byte
}

// Plan is what Enable or Disable would change, with notes for the owner of the machine.
type Plan struct {
	Changes []Change
	Notes   []string
	// Incomplete says that the engine uses the agent only after the owner has followed the notes.
	Incomplete bool

	// emptied is set if the first change removes Docker's last mirror. It is daemon.json with an empty list
	// instead of none: a reload keeps the mirrors unless the file has their key.
	emptied []Change
}

// Installed returns the engines of the machine below root.
func Installed(root string) []Engine {
	signs := map[Engine][]string{
		Docker: {"etc/docker", "usr/bin/dockerd", dockerSnap}, Podman: {"etc/containers"}, Containerd: {"etc/containerd", "usr/bin/containerd"},
		K3s: {"etc/rancher/k3s", "var/lib/rancher/k3s"},
	}
	return slices.DeleteFunc(slices.Clone(Engines), func(e Engine) bool { return !hasAny(root, signs[e]...) })
}

// hasAny reports whether the machine below root has one of some files.
func hasAny(root string, paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		_, err := os.Stat(filepath.Join(root, path))
		return err == nil
	})
}

// OthersMayPull reports whether the machine below root has engines other than the given ones.
func OthersMayPull(root string, engines []Engine) bool {
	return slices.ContainsFunc(Installed(root), func(e Engine) bool { return !slices.Contains(engines, e) })
}

// Enable returns the changes that make an engine of the machine below root pull images through the
// agent at addr. registries is for engines that need a list. Enable preserves the owner's configuration;
// if it cannot, it returns an error with CodeConflict, and notes that say what to do.
func Enable(root string, engine Engine, addr string, registries []string) (Plan, error) {
	for _, r := range registries {
		o := api.ImageObject{Registry: r, Repository: "any", Kind: api.ImageManifests, Reference: "any"}
		if err := o.Validate(); err != nil {
			return Plan{}, err
		}
	}
	switch engine {
	case Docker:
		if hasAny(root, dockerSnap) && !hasAny(root, "usr/bin/dockerd", "usr/sbin/dockerd", "usr/local/bin/dockerd") {
			return Plan{}, api.Errorf(api.CodeConflict, "Docker is installed as a snap, which does not read /%s", dockerFile).
				WithHint("replace the snap with the package docker.io or docker-ce")
		}
		return enableDocker(root, addr, registries)
	case Podman:
		return enablePodman(root, addr, registries)
	case Containerd:
		return enableContainerd(root, addr, registries)
	case K3s:
		return enableK3s(root, addr, registries)
	}
	return Plan{}, api.Errorf(api.CodeInvalid, "unknown engine %.20q", engine)
}

// Disable returns the changes that undo Enable for an engine.
func Disable(root string, engine Engine, addr string) (Plan, error) {
	switch engine {
	case Docker:
		return disableDocker(root, addr)
	case Podman:
		return disablePodman(root)
	case Containerd:
		return disableContainerd(root)
	case K3s:
		return disableK3s(root)
	}
	return Plan{}, api.Errorf(api.CodeInvalid, "unknown engine %.20q", engine)
}

// Apply makes the changes.
func (p Plan) Apply() error {
	for _, c := range p.Changes {
		if target, err := filepath.EvalSymlinks(c.Path); err == nil {
			c.Path = target // keep the owner's symlink
		}
		if c.Text == nil {
			if err := os.Remove(c.Path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			if filepath.Base(c.Path) == hostsFile {
				_ = os.Remove(filepath.Dir(c.Path)) // only if empty; an empty directory would still hide others from containerd
			}
			continue
		}
		mode := fs.FileMode(0o644)
		if info, err := os.Stat(c.Path); err == nil {
			mode = info.Mode().Perm()
		}
		if err := os.MkdirAll(filepath.Dir(c.Path), 0o755); err != nil {
			return err
		}
		if err := durable.WriteFile(c.Path, c.Text, mode); err != nil {
			return err
		}
	}
	return nil
}

// mark begins each file that belongs to this package.
const mark = "# Written by \"redflag agent images enable\"; \"redflag agent images disable\" removes it.\n"

func isOurs(file []byte) bool { return bytes.HasPrefix(file, []byte(mark)) }

// read returns a file, or nil if it does not exist.
func read(path string) ([]byte, error) {
	b, err := durable.ReadFile(path, maxConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// write returns the change of a file that must not belong to the owner of the machine.
func write(path, text string) (Plan, error) {
	old, err := read(path)
	if err != nil {
		return Plan{}, err
	}
	if old != nil && !isOurs(old) {
		if containsLines(old, text) {
			return Plan{}, nil // configured by hand
		}
		return Plan{Notes: []string{"add these lines to " + path + ":\n" + strings.TrimSpace(text)}},
			api.Errorf(api.CodeConflict, "%s was not written by RedFlag", path).WithHint("add the lines shown to it, then run this command again")
	}
	if string(old) == mark+text {
		return Plan{}, nil
	}
	return Plan{Changes: []Change{{Path: path, Text: []byte(mark + text)}}}, nil
}

func remove(path string) (Plan, error) {
	old, err := read(path)
	if err != nil || !isOurs(old) {
		return Plan{}, err
	}
	return Plan{Changes: []Change{{Path: path}}}, nil
}

// containsLines reports whether file contains every non-empty line of text.
func containsLines(file []byte, text string) bool {
	has := map[string]bool{}
	for line := range strings.Lines(string(file)) {
		has[strings.TrimSpace(line)] = true
	}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && !has[line] {
			return false
		}
	}
	return true
}

// add appends the changes and notes of another plan, and returns err.
func (p *Plan) add(other Plan, err error) error {
	p.Changes, p.Notes = append(p.Changes, other.Changes...), append(p.Notes, other.Notes...)
	return err
}

// leave notes that an engine keeps pulling directly from a registry.
func (p *Plan) leave(registry, reason string) {
	p.Notes = append(p.Notes, registry+" is left as it is, because "+reason)
}
