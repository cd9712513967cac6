package install

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"redflag/api"
)

// findStep returns the program in dir that runs a step on this system, or "". One bundle can have
// both install and install.cmd.
func findStep(dir, step string) string {
	extensions := []string{""}
	if runtime.GOOS == "windows" {
		extensions = api.WindowsStepExtensions
	}
	for _, extension := range extensions {
		path := filepath.Join(dir, step+extension)
		if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}
