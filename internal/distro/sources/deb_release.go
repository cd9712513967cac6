package sources

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

const (
	// maxRelease bounds the index of a package source, in bytes.
	maxRelease = 16 << 20
	// maxReleaseFiles bounds the files that an index names. Debian's names about 800.
	maxReleaseFiles = 100_000
	// maxLine bounds a line of an index or a list. Dependencies can be long.
	maxLine = 4 << 20
)

// Release is the index of a package source for apt.
type Release struct {
	Origin, Label, Suite, Codename string
	Version                        string
	Date                           time.Time

	byHash bool
	files  map[string]api.Content // without origins, by name
}

// OtherRelease reports whether a source is one of Debian or Ubuntu for another release than the one with a machine's codename.
func OtherRelease(origin, codename, machine string) bool {
	return (origin == "Debian" || origin == "Ubuntu") && machine != "" && !strings.HasPrefix(codename, machine)
}

// ReadRelease reads an InRelease or a Release.
func ReadRelease(r io.Reader) (*Release, error) {
	out := &Release{files: map[string]api.Content{}}
	fields := map[string]*string{"Origin": &out.Origin, "Label": &out.Label, "Suite": &out.Suite, "Codename": &out.Codename, "Version": &out.Version}
	inSums := false
	err := bounded.Lines(bounded.Reader(r, "the file", maxRelease), maxLine, func(line string) error {
		if !strings.HasPrefix(line, " ") {
			key, value, _ := strings.Cut(line, ":")
			value = strings.TrimSpace(value)
			inSums = key == "SHA256"
			switch {
			case fields[key] != nil:
				*fields[key] = value
			case key == "Date":
				out.Date, _ = time.Parse(time.RFC1123, value) // the date is informational only
			case strings.EqualFold(key, "Acquire-By-Hash"):
				out.byHash = strings.EqualFold(value, "yes")
			}
			return nil
		}
		f := strings.Fields(line)
		if !inSums || len(f) != 3 {
			return nil
		}
		size, err := strconv.ParseInt(f[1], 10, 64)
		if err != nil {
			return fmt.Errorf("it has a malformed size: %.80q", line)
		}
		if out.files[f[2]] = (api.Content{SHA256: f[0], Size: size}); len(out.files) > maxReleaseFiles {
			return fmt.Errorf("it %w of %d files", bounded.ErrExceeded, maxReleaseFiles)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the index: %w", err)
	}
	return out, nil
}

// forms are the file name suffixes of a package list, in apt's order of preference.
var forms = []string{".xz", ".gz", ".zst", ".bz2", ""}

// IsListForm reports whether a suffix is that of a list of packages.
func IsListForm(suffix string) bool { return slices.Contains(forms, suffix) }

// File returns a file that the index names, without origins; zero if there is none.
func (r *Release) File(name string) api.Content { return r.files[name] }

// HasPackages reports whether the index names a list that is not empty.
func (r *Release) HasPackages(name string) bool {
	const empty = 100 // more than the bytes of an empty list in any form
	return slices.ContainsFunc(forms, func(form string) bool { return r.files[name+form].Size > empty })
}

// Forms returns the files that hold one package list, best first. A mirror may not have every file
// that its index names. base is the URL of the index's directory. The result is empty for a list that the
// index does not name; apt ignores such a list too.
func (r *Release) Forms(base, name string) (out []api.Content) {
	for _, form := range forms {
		c := r.files[name+form]
		if r.byHash {
			c.Origins = append(c.Origins, base+path.Dir(name)+"/by-hash/SHA256/"+c.SHA256)
		}
		if c.Origins = append(c.Origins, base+name+form); c.Validate() == nil {
			out = append(out, c)
		}
	}
	return out
}
