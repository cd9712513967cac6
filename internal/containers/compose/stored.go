package compose

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"

	"redflag/internal/base/durable"
)

const (
	// earlyScripts is the SHA-256 of the concatenated scripts in testdata/early.
	earlyScripts   = "4a02db64a11a3fb1e46c1ead3bde439d804e1735bd70d3f264155b3f03d52d45"
	maxEarlyScript = 4 << 10 // bytes
)

// Renew reports whether bundle has exactly the scripts that earlier versions published with a
// Compose project. If so, it creates dir with today's bundle of the same project. The early scripts
// start each version in a new directory and delete the others, with the data of the services.
func Renew(ctx context.Context, artifact, bundle, dir string) (bool, error) {
	if !isEarly(bundle) {
		return false, nil
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return false, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return false, err
	}
	l := loader{artifact: artifact, early: true}
	asSigned := func(_ context.Context, image string) (string, error) { return image, nil }
	if err := l.bundle(ctx, bundle, dir, asSigned); err != nil {
		return false, fmt.Errorf("read the Compose project that an earlier version has published: %w", err)
	}
	return true, nil
}

func isEarly(bundle string) bool {
	var all strings.Builder
	for _, name := range []string{"commit", "engine", "install", "pre", "rollback", "verify"} {
		script, err := durable.ReadFile(filepath.Join(bundle, name), maxEarlyScript)
		if err != nil {
			return false
		}
		all.Write(script)
	}
	return hashOf(all.String()) == earlyScripts
}

// loadEarly reads a project as the early scripts ran it: one file, under the name of the artifact.
func (l *loader) loadEarly(ctx context.Context, env map[string]string) (*types.Project, error) {
	env[consts.ComposeFilePath], env[consts.ComposeProjectName] = "compose.yaml", l.defaultName()
	return l.read(ctx, env, map[string]bool{})
}
