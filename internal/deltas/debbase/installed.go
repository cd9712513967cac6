package debbase

import (
	"context"
	"crypto/md5" //nolint:gosec // dpkg's own record
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"redflag/internal/durable"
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
	l, _, err := p.read()
	if err != nil {
		return nil, err
	}
	n := &Name{Package: p.Package, List: l.sum()}
	for i, name := range l.files() {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		switch {
		case n.Slim && isOptional(name) || p.file(name, l[name], func(*io.SectionReader) error { return nil }) == nil:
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

// Each passes the files of the base n to add. It returns ErrChanged if they have changed since Check.
func (p *Installed) Each(n *Name, add func(*io.SectionReader) error) error {
	l, control, err := p.read()
	if err != nil {
		return err
	}
	return l.each(n, control, add, func(name string) error { return p.file(name, l[name], add) })
}

// read reads the list and the control files from dpkg's database.
func (p *Installed) read() (list, map[string]string, error) {
	prefix := filepath.Join(p.Admin, "info", p.Name+":"+p.Arch+".") // for a package that several architectures can have
	if _, err := os.Stat(prefix + "list"); err != nil {
		prefix = filepath.Join(p.Admin, "info", p.Name+".")
	}
	control := map[string]string{}
	for _, name := range append([]string{"md5sums", "conffiles"}, controlFiles...) {
		b, err := durable.ReadFile(prefix+name, maxControl)
		if err != nil && (name == "md5sums" || !errors.Is(err, fs.ErrNotExist)) {
			return nil, nil, fmt.Errorf("%w: %w", ErrChanged, err)
		}
		control[name] = string(b)
	}
	return parseList(control["md5sums"], control["conffiles"]), control, nil
}

// file passes an installed file to add, if it has its sum.
func (p *Installed) file(name, want string, add adder) error {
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
	sum := md5.New() //nolint:gosec // dpkg's own record
	size, err := io.Copy(sum, f)
	if err != nil || hex.EncodeToString(sum.Sum(nil)) != want {
		return fmt.Errorf("%w: %s", ErrChanged, path)
	}
	return add(io.NewSectionReader(f, 0, size))
}
