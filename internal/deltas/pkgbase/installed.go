package pkgbase

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Installed is a package on this machine.
type Installed struct {
	Package
	// Root is the directory in which packages are installed, and Admin that of dpkg's database.
	Root  string `json:"root"`
	Admin string `json:"admin"`
}

// Check reads all files of the package, and returns the name of the base that the machine has. It leaves out files
// that have changed, and those that not every user may read.
func (p *Installed) Check(ctx context.Context) (*Name, error) {
	m, err := p.read(ctx)
	if err != nil {
		return nil, err
	}
	n := &Name{Package: p.Package, List: m.id}
	for i, name := range m.names() {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch {
		case n.Slim && isOptional(name) || p.file(m, name, func(*io.SectionReader) error { return nil }) == nil:
		case isOptional(name):
			n.Slim = true
		default:
			n.Without = append(n.Without, i)
		}
	}
	if len(n.Without) > maxWithout {
		return nil, fmt.Errorf("%w: %d are missing, changed or private", ErrChanged, len(n.Without))
	}
	return n, nil
}

// CheckListed returns ErrChanged if dpkg has no sums of the package's files. Unlike Check, it is cheap enough for every machine
// of a site to call before they elect one of them to rebuild the package.
func (p *Installed) CheckListed() error {
	if p.RPM {
		return nil
	}
	if _, err := os.Stat(p.infoPrefix() + "md5sums"); err != nil {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return nil
}

// Each passes the files of the base n to add. It returns ErrChanged if they have changed since Check.
func (p *Installed) Each(ctx context.Context, n *Name, add func(*io.SectionReader) error) error {
	m, err := p.read(ctx)
	if err != nil {
		return err
	}
	return m.each(n, add, func(name string) error { return p.file(m, name, add) })
}

func (p *Installed) read(ctx context.Context) (m *manifest, err error) {
	if p.RPM {
		m, err = p.fromRPM(ctx)
	} else {
		m, err = p.fromDpkg()
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrChanged, err)
	}
	return m, nil
}

// file passes an installed file to add, if it has its sum.
func (p *Installed) file(m *manifest, name string, add adder) error {
	path := filepath.Join(p.Root, name)
	info, err := os.Lstat(path)
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o004 == 0 {
		return fmt.Errorf("%w: %s", ErrChanged, path)
	}
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrChanged, err)
	}
	defer f.Close()
	sum := m.newHash()
	size, err := io.Copy(sum, f)
	if err != nil || hex.EncodeToString(sum.Sum(nil)) != m.files[name] {
		return fmt.Errorf("%w: %s", ErrChanged, path)
	}
	return add(io.NewSectionReader(f, 0, size))
}
