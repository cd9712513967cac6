package archive

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
)

// Size is what an archive becomes.
type Size struct {
	Limits
	// Dropped names the entries that lose something when they are unpacked, and what.
	Dropped []string
	// Preservable reports whether Options.Preserve would keep some of that.
	Preservable bool
}

// Measure returns what the archive at name becomes with or without
// Options.Preserve, and refuses one that Unpack would refuse.
func Measure(name string, preserve bool) (Size, error) {
	var s Size
	var packer *item // whoever packed the archive owns its first entry, and that is no loss
	err := walk(name, func(at string, it item) error {
		if packer == nil {
			packer = &it
		}
		if lost := it.lost(packer, preserve); len(lost) > 0 {
			s.Dropped = append(s.Dropped, fmt.Sprintf("%s (%s)", at, strings.Join(lost, ", ")))
			s.Preservable = s.Preservable || !preserve && len(it.lost(packer, true)) < len(lost)
		}
		if at == "." {
			return nil
		}
		s.Files++
		if !it.mode.IsRegular() || it.hard {
			return nil
		}
		n, err := io.Copy(io.Discard, it.body)
		s.Bytes += n
		return err
	})
	if err != nil {
		return Size{}, fmt.Errorf("measure archive: %w", err)
	}
	return s, nil
}

// Walk calls f for every file, directory and symbolic link of the archive at name, in
// its order. path has slashes and is clean; body is a file's content.
func Walk(name string, f func(path string, mode fs.FileMode, body io.Reader) error) error {
	return walk(name, func(at string, it item) error {
		if at == "." || it.hard {
			return nil
		}
		return f(at, it.mode, it.body)
	})
}

func walk(name string, f func(at string, it item) error) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	seen := map[string]fs.FileMode{".": fs.ModeDir}
	return each(file, func(it item) error {
		at, err := place(it, seen)
		if err != nil {
			return err
		}
		return f(at, it)
	})
}
