package pkgbase

import (
	"archive/tar"
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/deb"
)

// maxControl bounds a control file, in bytes.
const maxControl = 16 << 20

// controlFiles are the control files in a base. dpkg keeps them unchanged.
var controlFiles = []string{"config", "postinst", "postrm", "preinst", "prerm", "shlibs", "symbols", "templates", "triggers"}

// debManifest describes a Debian package by its control files. The base begins with the list of files in the form of
// md5sums, where most of the next version's sums are then found, and with controlFiles.
func debManifest(md5sums string, control map[string]string) *manifest {
	m := &manifest{files: map[string]string{}, newHash: md5.New}
	for line := range strings.Lines(md5sums) {
		if sum, file, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "  "); ok {
			m.files[relative(file)] = sum
		}
	}
	for line := range strings.Lines(control["conffiles"]) {
		if at := strings.IndexByte(line, '/'); at >= 0 { // a flag may come first
			delete(m.files, relative(strings.TrimSpace(line[at:])))
		}
	}
	for _, file := range m.names() {
		m.head = fmt.Appendf(m.head, "%s  %s\n", m.files[file], file)
	}
	m.id = sha256Of(m.head)
	for _, name := range controlFiles {
		m.head = append(m.head, control[name]...)
	}
	return m
}

// readDeb describes a package file, and adds its files to a spool. Like dpkg, it makes a list for a package that
// brings none.
func readDeb(ctx context.Context, src *io.SectionReader, to *spool) (*manifest, error) {
	p, err := deb.OpenWithFiles(src)
	if err != nil {
		return nil, err
	}
	own, listed := p.ControlFiles["md5sums"]
	if listed && to.w == io.Discard {
		return debManifest(own, p.ControlFiles), nil
	}
	p.Filter = to.filter
	sums := map[string]string{}
	err = p.Files(func(h *tar.Header, content io.Reader) (done bool, err error) {
		switch name, target := relative(h.Name), relative(h.Linkname); {
		case len(sums) > maxFiles:
			return false, errTooLarge
		case h.Typeflag == tar.TypeLink && sums[target] != "":
			sums[name] = sums[target]
		case h.Typeflag == tar.TypeReg:
			sums[name], err = to.add(content, h.Size, md5.New()) //nolint:gosec // dpkg's own record
		}
		return false, errors.Join(err, context.Cause(ctx))
	})
	if !listed {
		var made strings.Builder
		for name, sum := range sums {
			fmt.Fprintf(&made, "%s  %s\n", sum, name)
		}
		own = made.String()
	}
	return debManifest(own, p.ControlFiles), err
}

// fromDpkg describes the package by dpkg's database.
// infoPrefix returns the path of the package's files in dpkg's database, up to their extension.
func (p *Installed) infoPrefix() string {
	prefix := filepath.Join(p.Admin, "info", p.Name+":"+p.Arch+".") // for a package that several architectures can have
	if _, err := os.Stat(prefix + "list"); err != nil {
		prefix = filepath.Join(p.Admin, "info", p.Name+".")
	}
	return prefix
}

func (p *Installed) fromDpkg() (*manifest, error) {
	prefix := p.infoPrefix()
	control := map[string]string{}
	for _, name := range append([]string{"md5sums", "conffiles"}, controlFiles...) {
		b, err := durable.ReadFile(prefix+name, maxControl)
		if err != nil && (name == "md5sums" || !errors.Is(err, fs.ErrNotExist)) {
			return nil, err
		}
		control[name] = string(b)
	}
	return debManifest(control["md5sums"], control), nil
}
