package cli

import (
	"os"

	"golang.org/x/sys/windows"
)

// The console's handle also signals the mouse and the focus. These functions of the C runtime see only keys.
var (
	cRuntime = windows.NewLazySystemDLL("msvcrt.dll")
	kbhit    = cRuntime.NewProc("_kbhit")
	getch    = cRuntime.NewProc("_getch")
)

// hasInput reports whether a key has been pressed at the console.
func hasInput(*os.File) bool {
	hit, _, _ := kbhit.Call() // it cannot fail
	return uint32(hit) != 0
}

// PressedEnter discards what has been typed at the console, and reports whether that included Enter. It does not wait.
func PressedEnter(keyboard *os.File) (pressed bool) {
	for hasInput(keyboard) {
		key, _, _ := getch.Call() // it cannot fail
		pressed = pressed || uint32(key) == '\r'
	}
	return pressed
}
