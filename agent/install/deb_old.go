package install

import (
	"path/filepath"

	"redflag/agent/packages/conffiles"
	"redflag/internal/durable"
)

// savedFile is a configuration file that an agent up to 1.0.0 has kept when it began an install.
type savedFile struct {
	conffiles.File

	// Copy names the kept content, "" where there was no file.
	Copy string `json:"copy,omitempty"`
}

func (f savedFile) restore(dir string) (err error) {
	f.Missing = f.Copy == ""
	if !f.Missing {
		if f.Content, err = durable.ReadFile(filepath.Join(dir, f.Copy), conffiles.MaxFile); err != nil {
			return err
		}
	}
	return f.Restore()
}
