package apt

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/internal/base/durable"
)

// followRenamed gives the agent's directory of lists the machine's index of each source whose new name an administrator
// has accepted there. apt compares a new index with the one before, so it would refuse the source to the agent for ever.
func followRenamed(machine, own string) error {
	entries, err := os.ReadDir(own)
	for _, e := range entries {
		ours := filepath.Join(own, e.Name())
		theirs := filepath.Join(machine, e.Name())
		if strings.HasSuffix(ours, "Release") && isRenamed(ours, theirs) {
			err = errors.Join(err, replaceIndex(ours, theirs))
		}
	}
	return err
}

// isRenamed reports whether the index next is not older than the index old, and names its source differently.
func isRenamed(old, next string) bool {
	a, err := readRelease(old)
	if err != nil {
		return false
	}
	b, err := readRelease(next)
	if err != nil || b.Date.Before(a.Date) {
		return false
	}
	return [...]string{a.Origin, a.Label, a.Suite, a.Codename} != [...]string{b.Origin, b.Label, b.Suite, b.Codename}
}

// replaceIndex replaces an index and its signature. It removes the lists first, which apt would take for those of the new one.
func replaceIndex(index, with string) error {
	entries, err := os.ReadDir(filepath.Dir(index))
	if err != nil {
		return err
	}
	for _, e := range entries {
		file := filepath.Join(filepath.Dir(index), e.Name())
		if _, owner := findList(file); owner != index || file == index {
			continue
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	if err := copyIndex(with+".gpg", index+".gpg"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return copyIndex(with, index)
}

// copyIndex keeps the time of the file, by which apt asks the source for a newer one.
func copyIndex(from, to string) error {
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	b, err := durable.ReadFile(from, maxRelease)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(to, b, 0o644); err != nil {
		return err
	}
	return os.Chtimes(to, info.ModTime(), info.ModTime())
}
