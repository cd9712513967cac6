package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"redflag/api"
	"redflag/internal/base/durable"
)

// fileLeft stores the region that the machine's configuration still names after an operator has moved
// the agent to another region.
const fileLeft = "left-region"

// saveLeft records the region in which the agent enrolled. It never overwrites an earlier record.
func saveLeft(dir, region string) error {
	if have, err := readLeft(dir); err != nil || have != "" {
		return err
	}
	if err := durable.WriteFile(filepath.Join(dir, fileLeft), []byte(region), 0o600); err != nil {
		return fmt.Errorf("write region: %w", err)
	}
	return nil
}

// readLeft returns the region in which a moved agent enrolled, or "".
func readLeft(dir string) (string, error) {
	b, err := durable.ReadFile(filepath.Join(dir, fileLeft), api.MaxIDLength)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("read region: %w", err)
	}
	return string(b), nil
}
