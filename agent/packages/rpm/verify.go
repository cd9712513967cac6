package rpm

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
)

// Verify removes a file that does not match its SHA-256: package managers do not check lists of
// packages that are in their cache.
func Verify(path, sha256Hex string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	if hex.EncodeToString(sum.Sum(nil)) != sha256Hex {
		return errors.Join(errors.New("the file does not have its SHA-256"), os.Remove(path))
	}
	return nil
}

// Join returns the URL of a file in a repository.
func Join(base, name string) string {
	for len(base) > 0 && base[len(base)-1] == '/' {
		base = base[:len(base)-1]
	}
	return base + "/" + name
}
