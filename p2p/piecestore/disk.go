package piecestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// diskError marks err as a failure of the store.
func diskError(op string, err error) error {
	if err == nil || errors.Is(err, ErrDisk) {
		return err
	}
	return fmt.Errorf("%s: %w: %w", op, ErrDisk, err)
}

func removeIfExists(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
