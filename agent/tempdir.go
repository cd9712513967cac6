package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// ensureTempDir points TMPDIR into the data directory if the system's directory for temporary files
// cannot be written, as on a device with a read-only root. Scripts inherit the variable.
func ensureTempDir(dataDir string) error {
	if probe, err := os.MkdirTemp("", "redflag-"); err == nil {
		return os.Remove(probe)
	}
	dir := filepath.Join(dataDir, "tmp")
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return fmt.Errorf("make a directory for temporary files: %w", err)
	}
	return os.Setenv("TMPDIR", dir)
}
