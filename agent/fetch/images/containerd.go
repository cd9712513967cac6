package images

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"redflag/internal/containers/registry"
)

const (
	containerdCerts  = "/etc/containerd/certs.d"
	containerdConfig = "/etc/containerd/config.toml"
	dockerCerts      = "/etc/docker/certs.d"
)

// criRegistry is the section of containerd's configuration that controls how Kubernetes pulls images.
type criRegistry struct {
	ConfigPath string `toml:"config_path"`
	Mirrors    map[string]any
	Configs    map[string]struct{ TLS map[string]any }
}

// excludesConfigPath reports whether the section has settings that make containerd reject a
// config_path.
func (r criRegistry) excludesConfigPath() bool {
	for _, c := range r.Configs {
		if c.TLS != nil {
			return true
		}
	}
	return len(r.Mirrors) > 0
}

type containerdSettings struct {
	Imports []string
	Plugins map[string]struct{ Registry criRegistry }
}

// readCRI reads the section from config.toml and the files that it imports.
func readCRI(root string) (section criRegistry, err error) {
	files := []string{filepath.Join(root, containerdConfig)}
	for i := 0; i < len(files); i++ {
		var settings containerdSettings
		if err := registry.ReadTOML(files[i], &settings); err != nil {
			return section, err
		}
		for _, plugin := range []string{"cri", "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.images"} { // the name depends on the format version
			if r := settings.Plugins[plugin].Registry; r.ConfigPath != "" || r.excludesConfigPath() {
				section = r
			}
		}
		for _, pattern := range settings.Imports {
			base := filepath.Dir(files[i])
			if filepath.IsAbs(pattern) {
				base = root
			}
			more, _ := filepath.Glob(filepath.Join(base, pattern)) // a malformed pattern imports nothing
			files = append(files, slices.DeleteFunc(more, func(f string) bool { return slices.Contains(files, f) })...)
		}
	}
	return section, nil
}

// folders returns the directories below root in which containerd looks for a registry. Without a
// config_path they are the defaults of nerdctl and of containerd 2.2.
func (r criRegistry) folders(root string) []string {
	folders := []string{containerdCerts, dockerCerts}
	if r.ConfigPath != "" {
		folders = strings.Split(r.ConfigPath, ":")
	}
	for i := range folders {
		folders[i] = filepath.Join(root, folders[i])
	}
	return folders
}

// advice says what the administrator must change before Kubernetes uses the agent, or "".
func (r criRegistry) advice() string {
	first, _, several := strings.Cut(r.ConfigPath, ":")
	switch {
	case r.excludesConfigPath():
		return containerdConfig + " has registry.mirrors or TLS in registry.configs, so Kubernetes does not use the agent. First move the mirrors into " + containerdCerts +
			"/HOST/hosts.toml and remove these sections, then set config_path: with both, containerd starts without its CRI plugin"
	case several:
		return fmt.Sprintf("config_path in %s has several directories, with which containerd 2.2 may use no mirror: copy what you need of the others to %s, set config_path = %[2]q, restart containerd, and repeat this command", containerdConfig, first)
	case first == "":
		return fmt.Sprintf("for Kubernetes, set config_path = %q in the registry section of %s and restart containerd; nerdctl and ctr --hosts-dir need nothing", containerdCerts, containerdConfig)
	}
	return ""
}

func enableContainerd(root, addr string, registries []string) (p Plan, err error) {
	cri, err := readCRI(root)
	if err != nil {
		return p, err
	}
	folders := cri.folders(root)
	everything := filepath.Join(folders[0], "_default", hostsFile)
	// containerd takes the first directory that matches, so _default hides the CAs in later ones.
	if strings.Contains(cri.ConfigPath, ":") || ownersFile(folders[1:], "*") != "" {
		if p, err = perRegistry(folders, hosts(addr, false), registries); err == nil {
			err = p.add(remove(everything))
		}
		p.Notes = append(p.Notes, "containerd is configured for a list of registries, so that "+folders[1]+" stays in effect; --registry adds others")
	} else {
		p, err = write(everything, hosts(addr, false))
	}
	if advice := cri.advice(); advice != "" {
		p.Notes, p.Incomplete = append(p.Notes, advice), true
	}
	return p, err
}

func disableContainerd(root string) (Plan, error) {
	cri, _ := readCRI(root) // a damaged file must not prevent disabling
	return removeHosts(slices.Compact([]string{filepath.Join(root, containerdCerts), cri.folders(root)[0]})...)
}

// k3sFile is the file from which k3s writes the configuration of its own containerd.
const k3sFile = "etc/rancher/k3s/registries.yaml"

const restartK3s = "restart k3s, which reads /" + k3sFile + " when it starts"

func enableK3s(root, addr string, registries []string) (Plan, error) {
	path := filepath.Join(root, k3sFile)
	if old, _ := read(path); !isOurs(old) && strings.Contains(string(old), "http://"+addr) { // write, below, reports a read error
		return Plan{}, nil // configured by hand
	}
	text := []byte("mirrors:\n")
	for _, r := range registries {
		text = fmt.Appendf(text, "  %q:\n    endpoint: [%q]\n", r, "http://"+addr)
	}
	p, err := write(path, string(text))
	if len(p.Changes) > 0 {
		p.Notes, p.Incomplete = append(p.Notes, restartK3s), true
	}
	return p, err
}

func disableK3s(root string) (Plan, error) {
	p, err := remove(filepath.Join(root, k3sFile))
	if len(p.Changes) > 0 {
		p.Notes = append(p.Notes, restartK3s)
	}
	return p, err
}
