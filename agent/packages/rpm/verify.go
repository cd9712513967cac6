package rpm

import (
	"errors"
	"os"

	"redflag/internal/distro/sources/repomd"
)

// Verify removes a file that does not match its SHA-256: package managers do not check lists of
// packages that are in their cache.
func Verify(path, sha256Hex string) error { return verify(path, repomd.File{SHA256: sha256Hex}) }

func verify(path string, want repomd.File) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	if err := errors.Join(want.Check(file), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return nil
}
