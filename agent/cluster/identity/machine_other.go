//go:build !windows

package identity

import (
	"os"
	"strings"
)

// systemID returns the operating system's ID of this machine, or "".
func systemID() string {
	for _, path := range []string{"/etc/machine-id", "/var/lib/dbus/machine-id"} {
		b, err := os.ReadFile(path)
		if id := strings.TrimSpace(string(b)); err == nil && id != "" {
			return id
		}
	}
	return ""
}
