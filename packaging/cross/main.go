// Command cross type-checks the redflag binary for other platforms, such as
// windows/amd64. That finds what does not compile there, in a tenth of the time that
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
}

// check checks the binary and all its dependencies for one platform.
func check(ctx context.Context, platform string) error {
	goos, goarch, ok := strings.Cut(platform, "/")
	if !ok {
		return errors.New("not a platform such as linux/amd64")
	}
	cmd := exec.CommandContext(ctx, "go", "list", "-deps", "-json=ImportPath,Dir,GoFiles,ImportMap,Standard", "./cmd/redflag")
	cmd.Env = append(cmd.Environ(), "GOOS="+goos, "GOARCH="+goarch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("list packages: %w", err)
	}
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for dec := json.NewDecoder(bytes.NewReader(out)); ; { // dependencies come first
		var p source
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("list packages: %w", err)
		}
		if p.ImportPath == "unsafe" {
			continue
		}
		if checked[p.ImportPath], err = p.check(goarch, checked); err != nil {
			return err
		}
	}
}

// check checks a package whose dependencies are checked. In the standard library, it only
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
		IgnoreFuncBodies: p.Standard,
		Error:            func(err error) { errs = append(errs, err) },
		Importer: importer(func(path string) (*types.Package, error) {
			if to, ok := p.ImportMap[path]; ok {
				path = to
			}
			return checked[path], nil
		}),
	}
	pkg, _ := conf.Check(p.ImportPath, fset, files, nil) // errs has all errors
	return pkg, errors.Join(errs...)
}

// importer is a function that returns an imported package.
type importer func(path string) (*types.Package, error)

func (i importer) Import(path string) (*types.Package, error) { return i(path) }
