package images

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/internal/base/durable"
)

func registriesFile(dataDir string) string { return filepath.Join(dataDir, "images", "registries") }

// AddedRegistries returns the registries that the owner of the machine has added to DefaultRegistries.
func AddedRegistries(dataDir string) ([]string, error) {
	text, err := os.ReadFile(registriesFile(dataDir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return strings.Fields(string(text)), err
}

// SetAddedRegistries replaces the result of AddedRegistries.
func SetAddedRegistries(dataDir string, registries []string) error {
	if len(registries) == 0 {
		return os.RemoveAll(registriesFile(dataDir))
	}
	return durable.WriteFile(registriesFile(dataDir), []byte(strings.Join(registries, "\n")+"\n"), 0o600)
}
