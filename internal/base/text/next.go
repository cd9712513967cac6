package text

import "strings"

// CutNextStep splits the text of an error of this process into what has happened and the next step, which stands
// on a line of its own. An error from another process has its next step in api.Error.Hint instead.
func CutNextStep(s string) (message, next string, found bool) {
	return strings.Cut(s, "\n  next: ")
}
