package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// licenceFile matches the names of files with licences, copyright notices and patent grants.
var licenceFile = regexp.MustCompile(`(?i)^(un)?(licen[cs]e|copying|copyright|notice|patents)([-._].*)?$`)

// goModules returns the Go standard library and every module of which a package is linked
// into the binary on one of the platforms (such as linux/amd64).
func goModules(ctx context.Context, platforms []string) ([]component, error) {
	texts := map[string][]string{} // by path@version
	for _, platform := range platforms {
		goos, goarch, _ := strings.Cut(platform, "/")
		cmd := exec.CommandContext(ctx, "go", "list", "-deps", "-json=Dir,Module", "./cmd/redflag")
		cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch)
		cmd.Stderr = os.Stderr
		out, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("list packages for %s: %w", platform, err)
		}
		for dec := json.NewDecoder(bytes.NewReader(out)); ; {
			var p struct {
				Dir    string
				Module *struct {
					Path, Version, Dir string
					Main               bool
				}
			}
			if err := dec.Decode(&p); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return nil, fmt.Errorf("list packages for %s: %w", platform, err)
			}
			if p.Module == nil || p.Module.Main {
				continue
			}
			key := p.Module.Path + "@" + p.Module.Version
			// Code that a module copied from elsewhere has a licence in its own directory.
			for dir := p.Dir; strings.HasPrefix(dir, p.Module.Dir); dir = filepath.Dir(dir) {
				if err := addTexts(texts, key, dir); err != nil {
					return nil, err
				}
			}
		}
	}
	std := "std@" + strings.TrimPrefix(runtime.Version(), "go")
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("find the Go toolchain: %w", err)
	}
	if err := addTexts(texts, std, strings.TrimSpace(string(root))); err != nil {
		return nil, err
	}
	var all []component
	for key, found := range texts {
		name, version, _ := strings.Cut(key, "@")
		all = append(all, newComponent("golang", name, version, found))
	}
	slices.SortFunc(all, func(a, b component) int { return strings.Compare(a.Ref, b.Ref) })
	return all, nil
}

// npmPackages returns the packages that the dashboard depends on at run time.
func npmPackages(dashboard string) ([]component, error) {
	b, err := os.ReadFile(filepath.Join(dashboard, "package-lock.json"))
	if err != nil {
		return nil, err
	}
	var lock struct {
		Packages map[string]struct {
			Version, License string
			Dev, DevOptional bool
		}
	}
	if err := json.Unmarshal(b, &lock); err != nil {
		return nil, fmt.Errorf("read package-lock.json: %w", err)
	}
	var all []component
	for path, p := range lock.Packages {
		if path == "" || p.Dev || p.DevOptional {
			continue
		}
		texts := map[string][]string{}
		if err := addTexts(texts, path, filepath.Join(dashboard, path)); err != nil {
			return nil, err
		}
		_, name, _ := strings.Cut(path, "node_modules/")
		c := newComponent("npm", name, p.Version, texts[path])
		if p.License != "" {
			c.Licences = []licence{{Expression: p.License}}
			if len(c.texts) == 0 {
				c.texts = []string{"The package has no copy of its licence, which is " + p.License + ". See https://spdx.org/licenses/"}
			}
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b component) int { return strings.Compare(a.Ref, b.Ref) })
	return all, nil
}

func newComponent(kind, name, version string, texts []string) component {
	// https://github.com/package-url/purl-spec: a scope's @ and a version's + are escaped.
	purl := "pkg:" + kind + "/" + strings.Replace(name, "@", "%40", 1) + "@" + url.QueryEscape(version)
	return component{Type: "library", Ref: purl, Name: name, Version: version, PURL: purl, texts: texts}
}

// addTexts appends the licence texts in a directory to those of a component, each once.
func addTexts(texts map[string][]string, key, dir string) error {
	texts[key] = append([]string{}, texts[key]...) // a component without texts is an entry too
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("find the licence of %s: %w", key, err)
	}
	for _, e := range entries {
		if !e.Type().IsRegular() || !licenceFile.MatchString(e.Name()) || filepath.Ext(e.Name()) == ".go" {
			continue
		}
		b, err := fs.ReadFile(os.DirFS(dir), e.Name())
		if err != nil {
			return fmt.Errorf("read the licence of %s: %w", key, err)
		}
		text := strings.TrimSpace(strings.ReplaceAll(string(b), "\r\n", "\n"))
		if !slices.Contains(texts[key], text) {
			texts[key] = append(texts[key], text)
		}
	}
	return nil
}
