//go:build !linux

package apt

import (
	"errors"
	"os"
)

func lockOwnDir(string) (*os.File, error) { return nil, errors.ErrUnsupported }
