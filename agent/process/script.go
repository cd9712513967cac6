package process

import "path/filepath"

// Script returns the command that runs a program in its own directory, on Windows also a script.
func Script(program string) Command {
	c := Command{Argv: []string{program}, Dir: filepath.Dir(program)}
	switch filepath.Ext(program) {
	case ".cmd", ".bat": // use a relative path, which has no characters that cmd.exe interprets
		c.Argv = []string{"cmd.exe", "/d", "/c", `.\` + filepath.Base(program)}
	case ".ps1":
		c.Argv = []string{"powershell.exe", "-NoProfile", "-NonInteractive", "-ExecutionPolicy", "Bypass", "-File", program}
	}
	return c
}
