// Command cross type-checks the redflag binary for other platforms, such as
// windows/amd64, and for macOS also all tests. That finds what does not compile there, in a tenth of the time that
// compiling takes. It must never skip a package that the binary has there.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	var errs []error
	for _, platform := range os.Args[1:] {
		fmt.Println(platform)
		if err := check(ctx, platform); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", platform, err))
		}
	}
	stop()
	if err := errors.Join(errs...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// source is a package as go list describes it.
type source struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string // from paths in the source to the packages that they mean
	Standard        bool
	ForTest         string // the package for whose tests this one is compiled again
}

// check checks the binary and all its dependencies for one platform.
func check(ctx context.Context, platform string) error {
	goos, goarch, ok := strings.Cut(platform, "/")
	if !ok {
		return errors.New("not a platform such as linux/amd64")
	}
	args := []string{"list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard,ForTest"}
	if goos == "darwin" { // contributors run make test there
		args = append(args, "-test", "./...")
	} else {
		args = append(args, "./cmd/redflag")
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(cmd.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("list packages: %w", err)
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	var errs []error
	for dec := json.NewDecoder(bytes.NewReader(out)); ; { // dependencies come first
		var p source
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return errors.Join(errs...)
		} else if err != nil {
			return fmt.Errorf("list packages: %w", err)
		}
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") { // the second is generated
			continue
		}
		checked[p.ImportPath], err = p.check(goarch, checked)
		errs = append(errs, err)
	}
}

// isCopy reports whether a package is listed a second time, because it imports a package under test.
func (p source) isCopy() bool {
	path, _, _ := strings.Cut(p.ImportPath, " ")
	return p.ForTest != "" && strings.TrimSuffix(path, "_test") != p.ForTest
}

// check checks a package whose dependencies are checked. In the standard library and in copies, it only
// looks at declarations.
func (p source) check(goarch string, checked map[string]*types.Package) (*types.Package, error) {
	fset := token.NewFileSet()
	var files []*ast.File
	for _, name := range p.GoFiles {
		f, err := parser.ParseFile(fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	var errs []error
	conf := types.Config{
		Sizes:            types.SizesFor("gc", goarch),
		IgnoreFuncBodies: p.Standard || p.isCopy(),
		Error:            func(err error) { errs = append(errs, err) },
		Importer: importer(func(path string) (*types.Package, error) {
			if to, ok := p.ImportMap[path]; ok {
				path = to
			}
			return checked[path], nil
		}),
	}
	path, _, _ := strings.Cut(p.ImportPath, " ")
	pkg, _ := conf.Check(path, fset, files, nil) // errs has all errors
	return pkg, errors.Join(errs...)
}

// importer is a function that returns an imported package.
type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }
