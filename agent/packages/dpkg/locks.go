package dpkg

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Env is the environment of calls of dpkg whose caller holds FrontendLock.
var Env = []string{"DEBIAN_FRONTEND=noninteractive", "DPKG_FRONTEND_LOCKED=true"}

// FrontendLock is the file whose lock package managers hold while they call dpkg, so
// that no other one comes in between.
func (d Database) FrontendLock() string { return filepath.Join(d.Dir(), "lock-frontend") }

// Lock is the file whose lock dpkg itself holds while it works.
func (d Database) Lock() string { return filepath.Join(d.Dir(), "lock") }

// Problem describes what keeps apt from working until somebody has finished it, "" for
// nothing.
func (d Database) Problem(ctx context.Context) string {
	left, err := d.Unfinished(ctx)
	if err != nil {
		return err.Error()
	}
	var what []string
	for _, p := range left {
		what = append(what, p.String())
	}
	if len(what) == 0 && d.Interrupted() {
		what = []string{"dpkg was interrupted"}
	}
	if len(what) == 0 {
		return ""
	}
	return fmt.Sprintf("packages are half-way installed (%s): run on the machine: dpkg --configure -a", strings.Join(what, ", "))
}

// Interrupted reports whether dpkg has noted changes that are not in its database yet.
// The names of such notes are numbers.
func (d Database) Interrupted() bool {
	notes, _ := os.ReadDir(filepath.Join(d.Dir(), "updates"))
	for _, n := range notes {
		if strings.Trim(n.Name(), "0123456789") == "" {
			return true
		}
	}
	return false
}
