package durable

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"redflag/api"
)

// Version is the version of this binary. It is recorded with the data, so that an older binary can say
// which version is needed. Package main sets it.
var Version = "dev"

// formatFile names the file that records the format of the other files in a directory.
const formatFile = "format.json"

// Format is the file format.json of a data directory or key directory. Directories without it have
// format 1, which all versions know.
type Format struct {
	Number  int    `json:"format"`
	Version string `json:"version"` // the version that first wrote this format
}

// UseFormat calls CheckFormat, and then records the format in the directory.
func UseFormat(dir, what string, known int) error {
	have, err := folderFormat(dir, what)
	if err != nil || have.Number >= known {
		return errors.Join(err, have.Check(what+" "+dir, known))
	}
	b, err := json.Marshal(Format{Number: known, Version: Version})
	if err != nil {
		return err
	}
	return WriteFile(filepath.Join(dir, formatFile), append(b, '\n'), 0o644)
}

// CheckFormat returns an error if a directory has a newer format than this version knows. It must be
// called before anything else is read or written there. what names the directory in errors.
//
// Raise known when an older binary would misread or damage the directory, and not for new files
// that it ignores.
func CheckFormat(dir, what string, known int) error {
	have, err := folderFormat(dir, what)
	return errors.Join(err, have.Check(what+" "+dir, known))
}

func folderFormat(dir, what string) (f Format, err error) {
	b, err := ReadFile(filepath.Join(dir, formatFile), 4<<10)
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return f, fmt.Errorf("read the format of the %s: %w", what, err)
	}
	return f, nil
}

// Check returns an error if f is newer than the formats that this version knows.
func (f Format) Check(what string, known int) error {
	if f.Number <= known {
		return nil
	}
	needed := "a newer version"
	if f.Version != "" {
		needed = "version " + f.Version
	}
	return api.Errorf(api.CodeConflict, "%s has format %d, and version %s reads formats up to %d: nothing was changed", what, f.Number, Version, known).
		WithHint("install %s or a later one of redflag", needed)
}
