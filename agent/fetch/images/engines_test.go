package images

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

const (
	addr           = "127.0.0.1:7428"
	containerdFile = "etc/containerd/certs.d/_default/hosts.toml"
	criSection     = "[plugins.'io.containerd.grpc.v1.cri'.registry]\n"
)

// machine writes files below a new root.
func machine(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o640))
	}
	return root
}

func apply(t *testing.T, p Plan, err error) {
	t.Helper()
	require.NoError(t, err)
	require.NoError(t, p.Apply())
}

func TestDockerAsASnapIsRefused(t *testing.T) {
	root := machine(t, map[string]string{dockerSnap + "/config/daemon.json": "{}"})
	require.Equal(t, []Engine{Docker}, Installed(root))
	p, err := Enable(root, Docker, addr, nil)
	require.ErrorContains(t, err, "Docker is installed as a snap")
	require.Empty(t, p.Changes)

	p, err = Enable(machine(t, map[string]string{dockerSnap + "/config/daemon.json": "{}", "usr/bin/dockerd": ""}), Docker, addr, nil)
	apply(t, p, err)
}

func TestDockerKeepsWhatItsOwnerWrote(t *testing.T) {
	for name, text := range map[string]string{
		"none": "", "others": "{\n  \"log-driver\": \"journald\",\n  \"default-address-pools\": [{\"base\":\"10.1.0.0/16\",\"size\":24}]\n}\n",
		"mirrors": "{\n  \"registry-mirrors\": [\"https://mirror.example.org\"]\n}\n",
	} {
		t.Run(name, func(t *testing.T) {
			root := machine(t, map[string]string{dockerFile: text})
			path := filepath.Join(root, dockerFile)
			var before, after map[string]any
			if text != "" {
				require.NoError(t, json.Unmarshal([]byte(text), &before))
			}
			for range 2 { // it can be repeated
				p, err := Enable(root, Docker, addr, nil)
				apply(t, p, err)
			}
			b, err := os.ReadFile(path)
			require.NoError(t, err)
			require.NoError(t, json.Unmarshal(b, &after))
			require.Equal(t, "http://"+addr, after[mirrorsKey].([]any)[0])
			for key, value := range before {
				if key != mirrorsKey {
					require.Equal(t, value, after[key])
				}
			}
			info, err := os.Stat(path)
			require.NoError(t, err)
			require.EqualValues(t, 0o640, info.Mode().Perm())
			p, err := Disable(root, Docker, addr)
			apply(t, p, err)
			b, err = os.ReadFile(path)
			if text == "" {
				require.ErrorIs(t, err, os.ErrNotExist)
				return
			}
			require.NoError(t, err)
			after = nil
			require.NoError(t, json.Unmarshal(b, &after))
			require.Equal(t, before, after)
		})
	}
	root := machine(t, map[string]string{dockerFile: "{ // a comment\n}"})
	_, err := Enable(root, Docker, addr, nil)
	require.Equal(t, api.CodeConflict, api.CodeOf(err))
}

func TestPodmanKeepsRegistriesOfItsOwner(t *testing.T) {
	root := machine(t, map[string]string{
		"etc/containers/registries.conf":                   "[[registry]]\nlocation = \"docker.io\"\nblocked = true\n",
		"etc/containers/registries.conf.d/shortnames.conf": "[aliases]\n\"debian\" = \"docker.io/library/debian\"\n",
	})
	p, err := Enable(root, Podman, addr, []string{"docker.io", "quay.io", "10.0.0.1:5000"})
	apply(t, p, err)
	require.Len(t, p.Notes, 1)
	require.Contains(t, p.Notes[0], "docker.io")
	b, err := os.ReadFile(filepath.Join(root, podmanFile))
	require.NoError(t, err)
	require.NotContains(t, string(b), "docker.io")
	require.Contains(t, string(b), `location = "127.0.0.1:7428/quay.io"`)
	require.Contains(t, string(b), `location = "127.0.0.1:7428/10.0.0.1_5000"`)
	p, err = Disable(root, Podman, addr)
	apply(t, p, err)
	require.NoFileExists(t, filepath.Join(root, podmanFile))
}

func TestContainerdFileOfSomebodyElseStays(t *testing.T) {
	const own = "[host.\"https://cache.example.org\"]\n"
	root := machine(t, map[string]string{containerdFile: own})
	_, err := Enable(root, Containerd, addr, nil)
	require.Equal(t, api.CodeConflict, api.CodeOf(err))
	p, err := Disable(root, Containerd, addr)
	apply(t, p, err)
	b, err := os.ReadFile(filepath.Join(root, containerdFile))
	require.NoError(t, err)
	require.Equal(t, own, string(b))

	root = machine(t, map[string]string{"etc/containerd/config.toml": "version = 2\n"})
	require.Equal(t, []Engine{Containerd}, Installed(root))
	p, err = Enable(root, Containerd, addr, nil)
	apply(t, p, err)
	require.Contains(t, p.Notes[0], "config_path")
	require.FileExists(t, filepath.Join(root, containerdFile))
	p, err = Disable(root, Containerd, addr)
	apply(t, p, err)
	require.NoFileExists(t, filepath.Join(root, containerdFile))
}

// TestEachEngineIsRead uses configurations like those that administrators write.
func TestEachEngineIsRead(t *testing.T) {
	registries := []string{"docker.io", "ghcr.io", "quay.io"}
	for name, c := range map[string]struct {
		engine Engine
		files  map[string]string
		notes  string   // a substring of the expected notes
		paths  []string // paths of the expected changes
	}{
		"containerd with mirrors for Kubernetes": {
			Containerd,
			map[string]string{"etc/containerd/config.toml": "[plugins.\"io.containerd.grpc.v1.cri\".registry.mirrors.\"docker.io\"]\n"},
			"First move the mirrors",
			[]string{containerdFile},
		},
		"containerd 2.2": {
			Containerd,
			map[string]string{
				"etc/containerd/config.toml":        "[plugins.'io.containerd.cri.v1.images'.registry]\n  config_path = '/etc/containerd/certs.d:/etc/docker/certs.d'\n",
				"etc/docker/certs.d/quay.io/ca.crt": "a private CA",
			},
			"quay.io is left as it is",
			[]string{"etc/containerd/certs.d/docker.io/hosts.toml", "etc/containerd/certs.d/ghcr.io/hosts.toml"},
		},
		"containerd with the lines of this package, written by hand": {
			Containerd,
			map[string]string{
				"etc/containerd/config.toml": criSection + "config_path = \"/etc/containerd/certs.d\"\n",
				containerdFile:               "server = \"https://registry.example.org\"\n" + hosts(addr, false),
			},
			"", nil,
		},
		"containerd with the empty tables of its default configuration": {
			Containerd,
			map[string]string{"etc/containerd/config.toml": criSection + "config_path = ''\n[plugins.'io.containerd.grpc.v1.cri'.registry.mirrors]\n"},
			"for Kubernetes, set config_path",
			[]string{containerdFile},
		},
		"containerd with another directory in an imported file": {
			Containerd,
			map[string]string{"etc/containerd/config.toml": "imports = ['/etc/containerd/*.toml']\n", "etc/containerd/cri.toml": criSection + "config_path = '/etc/cri/hosts'\n"},
			"",
			[]string{"etc/cri/hosts/_default/hosts.toml"},
		},
		"containerd beside a private CA of Docker": {
			Containerd,
			map[string]string{"etc/docker/certs.d/registry.example.org/ca.crt": "a private CA", "etc/docker/certs.d/ghcr.io/hosts.toml": "# a mirror"},
			"ghcr.io is left as it is",
			[]string{"etc/containerd/certs.d/docker.io/hosts.toml", "etc/containerd/certs.d/quay.io/hosts.toml"},
		},
		"k3s": {K3s, nil, "restart k3s", []string{k3sFile}},
		"podman with a blocked domain": {
			Podman,
			map[string]string{"etc/containers/registries.conf": "[[registry]]\nprefix = '*.io'\nblocked = true\n"},
			"quay.io is left as it is",
			[]string{podmanFile},
		},
		"podman with a policy for a domain": {
			Podman,
			map[string]string{"etc/containers/policy.json": `{"transports":{"docker":{"*.io":[{"type":"signedBy"}]}}}`},
			"quay.io is left as it is, because policy.json",
			[]string{podmanFile},
		},
		"podman with a policy": {
			Podman,
			map[string]string{"etc/containers/policy.json": `{"default":[{"type":"insecureAcceptAnything"}],"transports":{"docker":{"ghcr.io/example":[{"type":"sigstoreSigned"}]}}}`},
			"ghcr.io is left as it is, because policy.json requires signatures",
			[]string{podmanFile},
		},
		"docker": {Docker, nil, "", []string{dockerFile, "etc/docker/certs.d/ghcr.io/hosts.toml", "etc/docker/certs.d/quay.io/hosts.toml"}},
	} {
		t.Run(name, func(t *testing.T) {
			root := machine(t, c.files)
			p, err := Enable(root, c.engine, addr, registries)
			apply(t, p, err)
			require.Contains(t, strings.Join(p.Notes, "\n"), c.notes)
			var paths []string
			for _, change := range p.Changes {
				path, err := filepath.Rel(root, change.Path)
				require.NoError(t, err)
				paths = append(paths, path)
			}
			require.Equal(t, c.paths, paths)
			again, err := Enable(root, c.engine, addr, registries)
			require.NoError(t, err)
			require.Empty(t, again.Changes)
			p, err = Disable(root, c.engine, addr)
			apply(t, p, err)
			require.Len(t, p.Changes, len(paths))
			require.NoDirExists(t, filepath.Join(root, containerdCerts, "docker.io"), "an empty directory hides others")
		})
	}
}

func TestLinkOfTheOwnerStays(t *testing.T) {
	root := machine(t, map[string]string{"srv/daemon.json": "{}", "etc/docker/key.json": "{}"})
	link := filepath.Join(root, dockerFile)
	require.NoError(t, os.Symlink("../../srv/daemon.json", link))
	p, err := Enable(root, Docker, addr, nil)
	apply(t, p, err)
	target, err := os.Readlink(link)
	require.NoError(t, err)
	require.Equal(t, "../../srv/daemon.json", target)
	b, err := os.ReadFile(link)
	require.NoError(t, err)
	require.Contains(t, string(b), addr)
	p, err = Disable(root, Docker, addr)
	apply(t, p, err)
	require.FileExists(t, filepath.Join(root, "srv/daemon.json"))
}

func TestEnginesThatDoNotWatchTheirFiles(t *testing.T) {
	root := machine(t, map[string]string{"etc/crio/crio.conf.d/10-crio.conf": ""})
	for engine, note := range map[Engine]string{Podman: "systemctl reload crio", K3s: "restart k3s"} {
		p, err := Enable(root, engine, addr, []string{"quay.io"})
		apply(t, p, err)
		require.True(t, p.Incomplete)
		require.Contains(t, strings.Join(p.Notes, "\n"), note)
		p, err = Disable(root, engine, addr)
		apply(t, p, err)
		require.Contains(t, strings.Join(p.Notes, "\n"), note)
	}
}
