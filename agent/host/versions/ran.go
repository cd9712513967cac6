package versions

import (
	"errors"
	"fmt"
	"io/fs"

	"redflag/api"
	"redflag/internal/base/durable"
)

// fileRan contains the newest version that was run.
const fileRan = "ran"

// Ran returns the newest version of an artifact that has run without being installed, or "".
func (s *Store) Ran(name string) (string, error) {
	b, err := durable.ReadFile(s.Path(name, fileRan), api.MaxIDLength)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read which version of %s ran: %w", name, err)
	}
	return string(b), nil
}

// SetRan records that a version has run.
func (s *Store) SetRan(name, version string) error {
	return durable.WriteFile(s.Path(name, fileRan), []byte(version), 0o600)
}
