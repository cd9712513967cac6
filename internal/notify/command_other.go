//go:build !unix

package notify

import "os/exec"

// cancelWithChildren does nothing on systems without process groups: a timeout kills only the program.
func cancelWithChildren(*exec.Cmd) {}
