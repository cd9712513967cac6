// Package deb reads Debian packages as a stream: first the control file, then the files that the
// package installs.
//
// It must never write a file, nor decide whether a package is genuine.
package deb

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/bounded"
)

// Limits of the unpacked parts of a package, in bytes.
const (
	maxControlFile    = 1 << 20
	maxControlArchive = 16 << 20
	maxDataArchive    = 4 << 30
)

// Package is a package that is being read.
type Package struct {
	// Control holds the first line of each field of the control file.
	Control map[string]string
	// ControlFiles holds all files of the control archive by name, after OpenWithFiles.
	ControlFiles map[string]string
	// Filter, if set, gets the archive that Files reads, and may unpack it in a quicker way. Files calls done afterwards.
	Filter func(io.Reader) (filtered io.Reader, done func())

	controls bounded.Limit // of ControlFiles: sparse files are larger than their archive

	in   *bufio.Reader
	rest io.LimitedReader // unread part of the current member of the ar archive
	pad  int64            // padding bytes after that member
}

// Open reads a package up to its control file.
func Open(r io.Reader) (*Package, error) { return open(r, nil) }

// OpenWithFiles reads a package up to the end of its control archive.
func OpenWithFiles(r io.Reader) (*Package, error) { return open(r, map[string]string{}) }

func open(r io.Reader, files map[string]string) (*Package, error) {
	p := &Package{in: bufio.NewReader(r), Control: map[string]string{}, ControlFiles: files}
	p.controls = bounded.Limit{Of: "its control archive", Max: maxControlArchive}
	magic := make([]byte, 8)
	if _, err := io.ReadFull(p.in, magic); err != nil || string(magic) != "!<arch>\n" {
		return nil, errors.New("it does not begin as one")
	}
	if err := p.walk("control.tar", maxControlArchive, p.readControl); err != nil {
		return nil, err
	}
	for _, key := range []string{"Package", "Version", "Architecture"} {
		if !api.ValidID(strings.NewReplacer("~", "", ":", "").Replace(p.Control[key])) {
			return nil, fmt.Errorf("its control file has no valid field %s", key)
		}
	}
	return p, nil
}

func (p *Package) readControl(h *tar.Header, content io.Reader) (done bool, err error) {
	if h.Name != "/control" {
		if p.ControlFiles != nil && h.Typeflag == tar.TypeReg {
			var text []byte
			text, err = io.ReadAll(p.controls.Reader(content))
			p.ControlFiles[h.Name[1:]] = string(text)
		}
		return false, err
	}
	text, err := io.ReadAll(bounded.Reader(content, "its control file", maxControlFile))
	for line := range strings.Lines(string(text)) {
		if key, value, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(key, " ") {
			p.Control[key] = strings.TrimSpace(value)
		}
	}
	return p.ControlFiles == nil, err
}

// Visit is called with a file of a package. The name in h is absolute and clean.
type Visit func(h *tar.Header, content io.Reader) (done bool, err error)

// Files calls visit for each file that the package installs, until visit returns done. Call it only once.
func (p *Package) Files(visit Visit) error { return p.walk("data.tar", maxDataArchive, visit) }

func (p *Package) walk(member string, limit int64, visit Visit) error {
	if err := p.skipTo(member); err != nil {
		return err
	}
	archive := io.Reader(&p.rest)
	if p.Filter != nil {
		var done func()
		archive, done = p.Filter(archive)
		defer done()
	}
	plain, release, err := bounded.Unpack(archive)
	if err != nil {
		return fmt.Errorf("unpack its %s: %w", member, err)
	}
	defer release()
	for files := tar.NewReader(bounded.Reader(plain, "the archive", limit)); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read its %s: %w", member, err)
		}
		h.Name = path.Clean("/" + h.Name)
		if done, err := visit(h, files); done || err != nil {
			return err
		}
	}
}

// skipTo advances to the member of the ar archive whose name begins with prefix.
func (p *Package) skipTo(prefix string) error {
	for head := make([]byte, 60); ; {
		if _, err := io.CopyN(io.Discard, p.in, p.rest.N+p.pad); err != nil {
			return errors.New("it is cut off")
		}
		if _, err := io.ReadFull(p.in, head); err != nil {
			return fmt.Errorf("it has no %s", prefix)
		}
		size, err := strconv.ParseInt(strings.TrimSpace(string(head[48:58])), 10, 64)
		if err != nil || size < 0 {
			return errors.New("it is damaged")
		}
		p.rest, p.pad = io.LimitedReader{R: p.in, N: size}, size%2
		if strings.HasPrefix(string(head), prefix) {
			return nil
		}
	}
}
