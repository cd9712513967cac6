package install

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"redflag/agent/process"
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

// stepCommand returns the command that runs a program from findStep in the program's directory.
func stepCommand(program string) process.Command {
	c := process.Command{Argv: []string{program}, Dir: filepath.Dir(program)}
	switch filepath.Ext(program) {
	case ".cmd", ".bat": // use a relative path, which has no characters that cmd.exe interprets
		c.Argv = []string{"cmd.exe", "/d", "/c", `.\` + filepath.Base(program)}
	case ".ps1":
		c.Argv = []string{"powershell.exe", "-NoProfile", "-NonInteractive", "-ExecutionPolicy", "Bypass", "-File", program}
	}
	return c
}
