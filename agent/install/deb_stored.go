package install

import (
	"path/filepath"

	"redflag/agent/packages/conffiles"
	"redflag/internal/base/durable"
)

// savedFile is a configuration file that an agent up to 1.0.0 saved before an install.
type savedFile struct {
	conffiles.File

	// Copy is the name of the saved copy, or "" if the file did not exist.
	Copy string `json:"copy,omitempty"`
}

// restoreFiles restores the configuration files that such an agent has saved in dir.
func (b *debBefore) restoreFiles(dir string) error {
	for _, f := range b.Files {
		if err := f.restore(dir); err != nil {
			return err
		}
	}
	return nil
}

func (f savedFile) restore(dir string) (err error) {
	f.Missing = f.Copy == ""
	if !f.Missing {
		f.Content, err = durable.ReadFile(filepath.Join(dir, f.Copy), conffiles.MaxFile)
		if err != nil {
			return err
		}
	}
	return f.Restore()
}
