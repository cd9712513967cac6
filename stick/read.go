package stick

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"redflag/internal/base/text"
)

// File is what a folder claims to be the content with a SHA-256.
type File struct {
	SHA256 string
	Size   int64 // bytes

	dir   string
	names []string // of its parts, in order
}

// Name returns the name of the file, or of its first part.
func (f File) Name() string { return f.names[0] }

// Ignored is a file of a folder that is not used.
type Ignored struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	// Damaged says that it was meant as an update.
	Damaged bool `json:"damaged,omitempty"`
}

var validName = regexp.MustCompile(`^([0-9a-f]{64})(?:\.([1-9][0-9]{0,2})of([1-9][0-9]{0,2}))?$`)

// parseName returns the SHA-256 that a file is named by, and which of how many parts it is. Some systems change the case.
func parseName(name string) (sha256 string, part, of int, ok bool) {
	m := validName.FindStringSubmatch(strings.ToLower(name))
	if m == nil {
		return "", 0, 0, false
	}
	part, _ = strconv.Atoi(m[2]) // both are 0 for a whole file
	of, _ = strconv.Atoi(m[3])
	return m[1], max(part, 1), max(of, 1), part <= of
}

// maxDepth is how many levels of subfolders List looks into.
const maxDepth = 3

// List returns the files of the folder and its subfolders, without reading them. It is silent about what systems put on every stick.
func (f Folder) List() ([]File, []Ignored, error) { return f.list(maxDepth) }

// listBelow lists a subfolder. One without updates is ignored as a whole.
func (f Folder) listBelow(name string, depth int) ([]File, []Ignored) {
	files, ignored, err := Folder{Dir: filepath.Join(f.Dir, name)}.list(depth)
	name = text.Printable(name)
	if err != nil {
		return nil, []Ignored{{name, "it cannot be read", false}}
	}
	if len(files) == 0 && !slices.ContainsFunc(ignored, func(i Ignored) bool { return i.Damaged }) {
		return nil, []Ignored{{name, "it has no updates", false}}
	}
	for i := range ignored {
		ignored[i].Name = filepath.Join(name, ignored[i].Name)
	}
	return files, ignored
}

func (f Folder) list(depth int) (files []File, ignored []Ignored, _ error) {
	entries, err := os.ReadDir(f.Dir)
	if err != nil {
		return nil, nil, err
	}
	type key struct {
		sha256 string
		parts  int
	}
	index := map[key]int{}
	for _, e := range entries {
		sum, part, of, ok := parseName(e.Name())
		info, err := e.Info()
		switch {
		case strings.HasPrefix(e.Name(), ".") || slices.Contains([]string{"System Volume Information", "$RECYCLE.BIN", "lost+found"}, e.Name()):
		case !ok && e.IsDir() && depth > 0:
			below, unused := f.listBelow(e.Name(), depth-1)
			files = append(files, below...)
			ignored = append(ignored, unused...)
		case !ok:
			ignored = append(ignored, Ignored{text.Printable(e.Name()), "it was not written by redflag stick", false})
		case err != nil || !info.Mode().IsRegular():
			ignored = append(ignored, Ignored{e.Name(), "it is not a regular file", true})
		default:
			i, known := index[key{sum, of}]
			if !known {
				i, index[key{sum, of}], files = len(files), len(files), append(files, File{SHA256: sum, dir: f.Dir, names: make([]string, of)})
			}
			if files[i].names[part-1] == "" {
				files[i].names[part-1], files[i].Size = e.Name(), files[i].Size+info.Size()
			}
		}
	}
	files = slices.DeleteFunc(files, func(file File) bool {
		i := slices.Index(file.names, "")
		if i >= 0 {
			ignored = append(ignored, Ignored{file.SHA256, fmt.Sprintf("its part %d of %d is missing", i+1, len(file.names)), true})
		}
		return i >= 0
	})
	return files, ignored, nil
}

// Open returns the bytes of all parts, which are not verified. The caller closes it.
func (f File) Open() io.ReadCloser { return &parts{rest: f} }

// parts reads one part after the other.
type parts struct {
	rest File
	open *os.File
}

// Read implements io.Reader.
func (p *parts) Read(b []byte) (n int, err error) {
	if p.open == nil {
		if len(p.rest.names) == 0 {
			return 0, io.EOF
		}
		if p.open, err = os.Open(filepath.Join(p.rest.dir, p.rest.names[0])); err != nil {
			return 0, err
		}
		p.rest.names = p.rest.names[1:]
	}
	if n, err = p.open.Read(b); errors.Is(err, io.EOF) {
		err = p.Close()
	}
	return n, err
}

// Close implements io.Closer.
func (p *parts) Close() error {
	if p.open == nil {
		return nil
	}
	defer func() { p.open = nil }()
	return p.open.Close()
}
