//go:build linux

package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// Podman is an engine with a store of its own. It pulls images, and runs none.
type Podman struct {
	on   Runner
	conf string
	dir  string
}

// NewPodman returns an engine with a registries.conf, on a machine of a test network; nil for this machine.
func NewPodman(t *testing.T, on Runner, conf string) Podman {
	t.Helper()
	tier.Root(t)
	tier.Programs(t, "podman")
	dir, err := os.MkdirTemp("", "rf-") //nolint:usetesting // podman wants a path of 50 characters at most
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.WriteFile(filepath.Join(dir, "policy.json"), []byte(`{"default":[{"type":"insecureAcceptAnything"}]}`), 0o600))
	const engine = "[engine]\nruntime=\"none\"\nlock_type=\"file\"\n[engine.runtimes]\nnone=[\"/bin/true\"]\n" // podman wants a runtime, and does not start it for a pull
	require.NoError(t, os.WriteFile(filepath.Join(dir, "containers.conf"), []byte(engine), 0o600))
	return Podman{on, conf, dir}
}

// Pull pulls an image.
func (p Podman) Pull(ctx context.Context, image string) error {
	_, err := p.run(ctx, "pull", "--signature-policy", filepath.Join(p.dir, "policy.json"), image)
	return err
}

// Digest returns the digest of a pulled image.
func (p Podman) Digest(ctx context.Context, image string) (string, error) {
	return p.run(ctx, "image", "inspect", "--format", "{{.Digest}}", image)
}

func (p Podman) run(ctx context.Context, args ...string) (string, error) {
	command := []string{
		"CONTAINERS_REGISTRIES_CONF=" + p.conf, "CONTAINERS_CONF=" + filepath.Join(p.dir, "containers.conf"), "podman", "--storage-driver", "vfs",
		"--root", filepath.Join(p.dir, "root"), "--runroot", filepath.Join(p.dir, "run"), "--tmpdir", filepath.Join(p.dir, "tmp"),
	}
	out, err := CommandOn(ctx, p.on, "env", append(command, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("podman: %w\n%s", err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
