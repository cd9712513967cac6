//go:build unix && !linux

package transaction

// Other systems have none of the package managers that RedFlag knows.
func processes() map[int][]proc    { return nil }
func ofManager(int) bool           { return false }
func commandLine(int) string       { return "" }
func describe(pid int) proc        { return proc{procID: procID{pid: pid}} }
func isStatusLogger(int, int) bool { return false }
