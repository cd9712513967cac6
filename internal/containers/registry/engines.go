package registry

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"redflag/api"
	"redflag/internal/base/durable"
)

// maxConfig bounds a configuration file of an engine, in bytes.
const maxConfig = 1 << 20

// PodmanEntry is what a file in the format of containers-registries.conf(5) says about a registry.
type PodmanEntry struct {
	File              string `toml:"-"`
	Prefix, Location  string
	Insecure, Blocked bool
	Mirror            []PodmanMirror
}

// PodmanMirror is a place that Podman tries before the registry.
type PodmanMirror struct{ Location string }

// Covers reports whether the entry applies to all images of a registry.
func (e PodmanEntry) Covers(host string) bool { return Covers(cmp.Or(e.Prefix, e.Location), host) }

// Covers reports whether a name in Podman's configuration, such as *.example.org, matches a registry host.
func Covers(name, host string) bool {
	domain, wildcard := strings.CutPrefix(name, "*")
	hostname, _, _ := strings.Cut(host, ":")
	return name == host || wildcard && strings.HasSuffix(hostname, domain)
}

// PodmanEntries returns the entries of the machine whose root directory is root, in the order in which Podman reads
// them. If a file fails, it returns the error together with the entries of the other files.
func PodmanEntries(root string) (entries []PodmanEntry, err error) {
	first := cmp.Or(os.Getenv("CONTAINERS_REGISTRIES_CONF"), filepath.Join(root, "etc/containers/registries.conf"))
	more, _ := filepath.Glob(filepath.Join(root, "etc/containers/registries.conf.d/*.conf")) // the pattern is valid
	for _, file := range append([]string{first}, more...) {
		var config struct {
			Registry   []PodmanEntry
			Registries map[string]struct{ Registries []string } // the first version of the format
		}
		if failed := ReadTOML(file, &config); failed != nil {
			err = failed
			continue
		}
		for _, host := range config.Registries["insecure"].Registries {
			config.Registry = append(config.Registry, PodmanEntry{Location: host, Insecure: true})
		}
		for _, host := range config.Registries["block"].Registries {
			config.Registry = append(config.Registry, PodmanEntry{Location: host, Blocked: true})
		}
		for _, e := range config.Registry {
			e.File = file
			entries = append(entries, e)
		}
	}
	return entries, err
}

// ReadTOML reads a configuration file of an engine. A missing file is treated as empty.
func ReadTOML(file string, into any) error {
	b, err := durable.ReadFile(file, maxConfig)
	if err == nil {
		err = toml.Unmarshal(b, into)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeConflict, "%s is not understood: %v", file, err).WithHint("correct the file first")
	}
	return nil
}

// PlainOn returns a function that reports whether the container engines of the machine at root may
// use a registry without TLS. The administrator allows this for Podman with insecure = true, and
// for Docker with insecure-registries.
func PlainOn(root string) func(host string) bool {
	return func(host string) bool {
		var docker struct {
			Registries []string `json:"insecure-registries"`
		}
		err := durable.ReadJSON(filepath.Join(root, "etc/docker/daemon.json"), maxConfig, &docker)
		if err == nil && (slices.Contains(docker.Registries, host) || slices.Contains(docker.Registries, "http://"+host)) {
			return true
		}
		entries, _ := PodmanEntries(root) // a damaged file allows nothing
		return slices.ContainsFunc(entries, func(e PodmanEntry) bool {
			location, _, _ := strings.Cut(cmp.Or(e.Location, e.Prefix), "/") // insecure applies to the location
			return e.Insecure && Covers(location, host)
		})
	}
}
