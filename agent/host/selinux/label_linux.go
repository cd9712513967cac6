package selinux

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"redflag/agent/host/system"
)

const (
	labelAttribute = "security.selinux"
	programType    = "bin_t"
	// typeField is the position of the type in a label such as system_u:object_r:var_lib_t:s0.
	typeField = 2
	maxLabel  = 4 << 10 // bytes
)

// inheritedTypes are the types that a directory has if nobody has chosen one: below /var/lib, also if systemd has created
// it, elsewhere below /var or /srv, below /mnt, below a new top directory, and on a new file system.
var inheritedTypes = []string{"var_lib_t", "init_var_lib_t", "var_t", "mnt_t", "default_t", "unlabeled_t"}

func isEnabled(s *system.System) bool { return s.Exists("sys/fs/selinux/enforce") }

// LabelPrograms labels dir and its files as programs. Files that are created there later inherit the label, so it
// creates a missing dir. It works within the agent's sandbox. The directory itself comes last, so that the next call
// completes an interrupted one.
func LabelPrograms(s *system.System, dir string) error {
	if !isEnabled(s) {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil || programLabel(dir) == "" {
		return err
	}
	var firstFailure error
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && path != dir {
			err = label(path)
		}
		if firstFailure == nil { // a file of another user must not keep the others from their label
			firstFailure = err
		}
		return nil
	})
	return errors.Join(err, firstFailure, label(dir))
}

func label(path string) error {
	want := programLabel(path)
	if want == "" {
		return nil
	}
	if err := unix.Lsetxattr(path, labelAttribute, []byte(want), 0); err != nil {
		return fmt.Errorf("label %s: %w", path, err)
	}
	return nil
}

// programLabel returns the label that a file should get, or "" if it keeps its own.
func programLabel(path string) string {
	value := make([]byte, maxLabel)
	n, _ := unix.Lgetxattr(path, labelAttribute, value) // an error means that the file has none
	fields := strings.Split(string(value[:max(n, 0)]), ":")
	if len(fields) <= typeField || !slices.Contains(inheritedTypes, fields[typeField]) {
		return ""
	}
	fields[typeField] = programType
	return strings.Join(fields, ":")
}
