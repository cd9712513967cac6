// Package repomd reads the metadata of repositories for dnf and zypper: the index repomd.xml, and the
// list of packages that it names.
//
// It must never fetch anything, nor decide whether metadata is genuine.
package repomd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

const (
	// Dir is the directory of the metadata in a repository.
	Dir = "repodata"
	// IndexName is the name of the index in Dir.
	IndexName = "repomd.xml"
	// IndexPath is the path of the index in a repository.
	IndexPath = Dir + "/" + IndexName
	// MaxIndex bounds an index in bytes, and maxFiles the files that it may list.
	MaxIndex = 1 << 20
	maxFiles = 256
)

// KindPrimary is the kind of the file that lists the packages.
const KindPrimary = "primary"

// used are the kinds of files with which dnf works, unless a plugin needs others.
var used = []string{KindPrimary, "filelists", KindUpdateinfo, "modules", "group", "group_gz", "prestodelta"}

// ErrIndex says that an index cannot be used.
var ErrIndex = errors.New("unusable " + IndexName)

// Index is a repomd.xml.
type Index struct {
	// Revision is higher in newer indexes of a repository, 0 if that is not known.
	Revision int64
	Files    []File
}

// Used returns the files that dnf needs, the list of packages first. It is nil if the index
// has no such list.
func (i *Index) Used() []File {
	var out []File
	for _, kind := range used {
		at := slices.IndexFunc(i.Files, func(f File) bool { return f.Kind == kind })
		if at >= 0 {
			out = append(out, i.Files[at])
		} else if kind == KindPrimary {
			return nil
		}
	}
	return out
}

// ForZypper returns the files besides Used that zypper may fetch. It refuses a repository that lacks one
// of those that it wants. These are all kinds, even unknown ones, except changelogs, lists of files and databases.
func (i *Index) ForZypper() []File {
	return slices.DeleteFunc(slices.Clone(i.Files), func(f File) bool {
		kind := strings.TrimSuffix(f.Kind, "_zck")
		return slices.Contains(used, f.Kind) || kind == "other" || kind == "filelists" || strings.HasSuffix(f.Kind, "_db")
	})
}

// ReadIndex reads a repomd.xml of at most MaxIndex bytes.
func ReadIndex(r io.Reader) (*Index, error) {
	b, err := io.ReadAll(io.LimitReader(r, MaxIndex+1)) // ParseIndex refuses a longer one
	if err != nil {
		return nil, err
	}
	return ParseIndex(b)
}

// ParseIndex reads a repomd.xml. All files that it lists are in Dir and have a SHA-256 or SHA-512, and a
// size; otherwise it returns ErrIndex.
func ParseIndex(b []byte) (*Index, error) {
	if len(b) > MaxIndex {
		return nil, fmt.Errorf("%w: it %w of %s", ErrIndex, bounded.ErrExceeded, api.Bytes(MaxIndex))
	}
	var doc struct {
		XMLName  xml.Name `xml:"repomd"`
		Revision string   `xml:"revision"`
		Records  []struct {
			Kind     string   `xml:"type,attr"`
			Checksum checksum `xml:"checksum"`
			Location location `xml:"location"`
			Size     int64    `xml:"size"`
			Time     string   `xml:"timestamp"`
		} `xml:"data"`
	}
	if err := xml.Unmarshal(b, &doc); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrIndex, err)
	}
	if n := len(doc.Records); n == 0 || n > maxFiles {
		return nil, fmt.Errorf("%w: it lists %d files, and must list 1 to %d", ErrIndex, n, maxFiles)
	}
	index := &Index{}
	index.Revision, _ = strconv.ParseInt(doc.Revision, 10, 64) // some repositories have a text there
	for _, r := range doc.Records {
		dir, name := path.Split(r.Location.Href)
		if dir != Dir+"/" || !filepath.IsLocal(name) || name == "." || name == IndexName || r.Location.Base != "" {
			return nil, fmt.Errorf("%w: a file is at %.200q", ErrIndex, r.Location.Href)
		}
		f := File{Kind: r.Kind, Path: r.Location.Href, Size: r.Size}
		if !f.setSum(r.Checksum) || r.Size <= 0 {
			return nil, fmt.Errorf("%w: %s has no size, or no SHA-256 or SHA-512", ErrIndex, name)
		}
		if made, err := strconv.ParseInt(r.Time, 10, 64); err == nil { // some repositories never change their revision
			index.Revision = max(index.Revision, made)
		}
		index.Files = append(index.Files, f)
	}
	return index, nil
}

type checksum struct {
	Type  string `xml:"type,attr"`
	Value string `xml:",chardata"`
}

type location struct {
	Href string `xml:"href,attr"`
	Base string `xml:"base,attr"` // another repository, if the file is not in this one
}
