// Package dpkg observes the packages of a Debian system, and keeps them so that they
// can be put back.
//
// It owns the words and files of dpkg's database and the making of a package from
// what is installed. It must never change the system: whoever installs does that.
package dpkg

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/host/process"
)

const (
	// queryTime bounds a question to dpkg's database.
	queryTime = time.Minute
	// maxFile bounds a file of the database, in bytes.
	maxFile = 64 << 20
)

// Database is dpkg's database of installed packages.
type Database struct {
	// Args come before all others in calls of dpkg, such as --root=DIR.
	Args []string
}

// Status is how far a package is installed, in dpkg's words.
type Status string

// The states of a package, see dpkg(1).
const (
	NotInstalled    Status = "not-installed"
	ConfigFiles     Status = "config-files" // removed, its configuration kept
	HalfInstalled   Status = "half-installed"
	Unpacked        Status = "unpacked"
	HalfConfigured  Status = "half-configured"
	TriggersAwaited Status = "triggers-awaited"
	TriggersPending Status = "triggers-pending"
	Installed       Status = "installed"
)

// Complete reports whether all files of the package are in place.
func (s Status) Complete() bool {
	switch s {
	case Unpacked, HalfConfigured, TriggersAwaited, TriggersPending, Installed:
		return true
	case NotInstalled, ConfigFiles, HalfInstalled:
	}
	return false
}

// Package is what the database holds of one package.
type Package struct {
	Name    string `json:"name"`
	Arch    string `json:"arch,omitempty"`
	Version string `json:"version,omitempty"`
	Status  Status `json:"status"`
	// Hold says that an administrator keeps the package at its version.
	Hold bool `json:"hold,omitempty"`

	sideBySide bool // the package can be installed for several architectures at once
	reinstall  bool // dpkg was interrupted while it unpacked the package
}

// NeedsUnpack reports whether dpkg configures the package only after it has been unpacked again.
func (p Package) NeedsUnpack() bool { return p.reinstall || p.Status == HalfInstalled }

// String renders the package as "NAME VERSION STATUS".
func (p Package) String() string {
	return strings.Join(strings.Fields(p.Name+" "+p.Version+" "+string(p.Status)), " ")
}

// Owns reports whether an installed package has a file.
func (d Database) Owns(ctx context.Context, p Package, path string) (bool, error) {
	files, err := d.Files(ctx, p)
	return slices.Contains(files, path), err
}

// Files returns the paths of an installed package's files and directories.
func (d Database) Files(ctx context.Context, p Package) ([]string, error) {
	text, err := d.query(ctx, "--listfiles", "--", p.Qualified())
	return strings.Split(text, "\n"), err
}

const packageFormat = `${Package}\t${Architecture}\t${Version}\t${db:Status-Status}\t${db:Status-Want}\t${Multi-Arch}\t${db:Status-Eflag}\n`

// Package returns the state of a package for the given architecture. The same package for another
// architecture counts only if the given one would replace it.
func (d Database) Package(ctx context.Context, name, arch string) (Package, error) {
	found, err := d.Packages(ctx, "--", name)
	if err != nil {
		return Package{}, err
	}
	out := Package{Name: name, Status: NotInstalled}
	for _, p := range found {
		if p.Arch == arch || out.Status == NotInstalled && (arch == "" || arch == "all" || !p.sideBySide) {
			out = p
		}
	}
	return out, nil
}

// Unfinished lists the packages whose installation or removal has stopped half-way.
func (d Database) Unfinished(ctx context.Context) ([]Package, error) {
	all, err := d.Packages(ctx)
	var out []Package
	for _, p := range all {
		if p.Status != Installed && p.Status != ConfigFiles && p.Status != NotInstalled {
			out = append(out, p)
		}
	}
	return out, err
}

// Held lists the names of the packages that an administrator keeps at their versions.
func (d Database) Held(ctx context.Context) (names []string, err error) {
	all, err := d.Packages(ctx)
	for _, p := range all {
		if p.Hold {
			names = append(names, p.Name)
		}
	}
	return names, err
}

// Packages lists the packages that are installed or have left configuration files, or those
// of them that match arguments of dpkg-query.
func (d Database) Packages(ctx context.Context, patterns ...string) ([]Package, error) {
	text, err := d.query(ctx, append([]string{"--show", "--showformat=" + packageFormat}, patterns...)...)
	if err != nil {
		return nil, err
	}
	var out []Package
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 7 {
			return nil, fmt.Errorf("dpkg-query answers %.100q", line)
		}
		p := Package{
			Name: f[0], Arch: f[1], Version: f[2], Status: Status(f[3]),
			Hold: f[4] == "hold", sideBySide: f[5] == "same", reinstall: f[6] == "reinstreq",
		}
		if p.Status != NotInstalled {
			out = append(out, p)
		}
	}
	return out, nil
}

// Dependencies returns the fields Pre-Depends and Depends of an installed package, each on a line.
func (d Database) Dependencies(ctx context.Context, name string) (string, error) {
	return d.query(ctx, "--show", `--showformat=${Pre-Depends}\n${Depends}\n`, name)
}

// notFound is the exit code by which dpkg-query says that it knows no such package.
const notFound = 1

// query returns what dpkg-query prints, nothing for a package that it does not know.
func (d Database) query(ctx context.Context, args ...string) (string, error) {
	out, err := run(ctx, append(append([]string{"dpkg-query"}, d.queryArgs()...), args...)...)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == notFound {
		return "", nil
	}
	return out, err
}

// queryArgs are those of the arguments that dpkg-query knows.
func (d Database) queryArgs() (args []string) {
	for _, a := range d.Args {
		if strings.HasPrefix(a, "--root=") || strings.HasPrefix(a, "--admindir=") {
			args = append(args, a)
		}
	}
	return args
}

// Root is the directory that the packages are installed in.
func (d Database) Root() string {
	root := "/"
	for _, a := range d.Args {
		for _, option := range []string{"--root=", "--instdir="} {
			if dir, ok := strings.CutPrefix(a, option); ok {
				root = dir
			}
		}
	}
	return root
}

// Dir is the directory of the database and of its locks.
func (d Database) Dir() string {
	dir := "/var/lib/dpkg"
	for _, a := range d.Args {
		if root, ok := strings.CutPrefix(a, "--root="); ok {
			dir = filepath.Join(root, "var/lib/dpkg")
		}
		if admin, ok := strings.CutPrefix(a, "--admindir="); ok {
			dir = admin
		}
	}
	return dir
}

// Older reports whether version a sorts before version b by Debian's order.
func Older(ctx context.Context, a, b string) (bool, error) {
	_, err := run(ctx, "dpkg", "--compare-versions", a, "lt", b)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 {
		return false, nil
	}
	return err == nil, err
}

// run returns a program's output. The error includes the end of the program's standard error.
func run(ctx context.Context, argv ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: argv, Timeout: queryTime})
}
