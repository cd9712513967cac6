package archive

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrChanged says that a directory no longer holds what was unpacked into it.
var ErrChanged = errors.New("the files were changed")

// Entry is one line of the list that Unpack writes: how an entry lies on disk.
type Entry struct {
	Path   string            `json:"path"` // with slashes
	Mode   fs.FileMode       `json:"mode,omitempty"`
	SHA256 string            `json:"sha256,omitempty"` // of a file
	Link   string            `json:"link,omitempty"`   // target of a symbolic link
	Hard   string            `json:"hard,omitempty"`   // path of an earlier file that this one is
	Owner  *[2]int           `json:"owner,omitempty"`  // user and group, where they were preserved
	Xattrs map[string][]byte `json:"xattrs,omitempty"`
}

// Check returns an ErrChanged error that names the first entry of list which dir no
// longer holds as Unpack left it. Files that came since do not matter.
func Check(dir string, list io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	defer func() { _ = root.Close() }()
	lines := json.NewDecoder(list)
	for {
		var e Entry
		err := lines.Decode(&e)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%w: read their list: %w", ErrChanged, err)
		}
		if what := e.differs(root); what != "" {
			return fmt.Errorf("%w: %.200q %s", ErrChanged, e.Path, what)
		}
	}
}

// Unchanged returns the paths of the files and links of list that dir still holds as Unpack left them. A damaged list
// vouches only for the entries before the damage.
func Unchanged(dir string, list io.Reader) (paths []string, err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }()
	same := map[string]bool{}
	for lines := json.NewDecoder(list); ; {
		var e Entry
		if lines.Decode(&e) != nil {
			return paths, nil
		}
		if !e.Mode.IsDir() && e.differs(root) == "" && (e.Hard == "" || same[e.Hard]) {
			same[e.Path] = true
			paths = append(paths, e.Path)
		}
	}
}

// differs says how an entry differs from what is on disk, or nothing.
func (e *Entry) differs(root *os.Root) string {
	name := filepath.FromSlash(e.Path)
	info, err := root.Lstat(name)
	if err != nil {
		return "is gone"
	}
	if e.Hard != "" {
		other, err := root.Lstat(filepath.FromSlash(e.Hard))
		if err != nil || !os.SameFile(info, other) {
			return "is no longer the same file as " + e.Hard
		}
		return ""
	}
	if info.Mode().Type() != e.Mode.Type() {
		return "is of another type"
	}
	if e.Mode&fs.ModeSymlink != 0 {
		if target, err := root.Readlink(name); err != nil || filepath.ToSlash(target) != e.Link {
			return "leads elsewhere"
		}
		return ""
	}
	if !sameMode(info.Mode(), e.Mode) {
		return fmt.Sprintf("has permissions %s, not %s", info.Mode(), e.Mode)
	}
	if e.Owner != nil && ownerOf(info) != *e.Owner {
		return "has another owner"
	}
	for k, v := range e.Xattrs {
		if !bytes.Equal(xattr(filepath.Join(root.Name(), name), k), v) {
			return "has lost its attribute " + k
		}
	}
	if e.SHA256 != "" && sumOf(root, name) != e.SHA256 {
		return "has other content"
	}
	return ""
}

// sumOf returns the SHA-256 of a file in hex, or nothing where it cannot be read.
func sumOf(root *os.Root, name string) string {
	f, err := root.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return ""
	}
	return hex.EncodeToString(h.Sum(nil))
}
