package setup

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/sys/windows/registry"

	"redflag/agent/host/process"
	"redflag/api"
)

// keyApps is the registry key that has a subkey for each app that is installed for all users.
const keyApps = `SOFTWARE\Microsoft\Windows\CurrentVersion\Uninstall`

func (p *Program) find() (product, error) {
	if p.How.Kind() != api.InstallMSI {
		return p.findApp()
	}
	pkg, err := p.findPackage()
	if err != nil || p.How.Product == "" {
		return pkg, err
	}
	// The .msi package wraps a setup program, whose product Windows Installer may not know. So look among the
	// installed apps.
	app, err := p.findApp()
	app.install = pkg.install
	if len(pkg.remove.Argv) > 0 {
		app.remove = pkg.remove
	}
	return app, err
}

// findApp looks for the product of a setup program among the 64-bit and 32-bit apps.
func (p *Program) findApp() (product, error) {
	found := product{
		name: p.How.Product, version: cmp.Or(p.How.ProductVersion, p.Version),
		install: process.Command{Argv: []string{p.File}, RawArgs: p.How.Args},
	}
	name, err := regexp.Compile("(?i)^" + strings.ReplaceAll(regexp.QuoteMeta(found.name), `\*`, ".*") + "$")
	if err != nil {
		return found, err
	}
	visit := func(app registry.Key) {
		switch version := stringValue(app, "DisplayVersion"); {
		case !name.MatchString(stringValue(app, "DisplayName")):
		case !sameVersion(version, found.version):
			found.others = append(found.others, version)
		default:
			found.installed = true
			if line := stringValue(app, "QuietUninstallString"); line != "" {
				found.remove = process.Command{Argv: []string{"cmd.exe", "/d", "/s", "/c"}, RawArgs: `"` + line + `"`}
			}
		}
	}
	if err := errors.Join(eachApp(registry.WOW64_64KEY, visit), eachApp(registry.WOW64_32KEY, visit)); err != nil {
		return found, fmt.Errorf("list installed apps: %w", err)
	}
	return found, nil
}

func eachApp(view uint32, visit func(registry.Key)) error {
	apps, err := registry.OpenKey(registry.LOCAL_MACHINE, keyApps, registry.READ|view)
	if errors.Is(err, registry.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer apps.Close()
	names, err := apps.ReadSubKeyNames(0)
	for _, name := range names {
		if app, err := registry.OpenKey(apps, name, registry.QUERY_VALUE|view); err == nil {
			visit(app)
			_ = app.Close()
		}
	}
	return err
}

// stringValue returns a string value of a registry key, or "" if it is missing.
func stringValue(key registry.Key, name string) string {
	value, _, _ := key.GetStringValue(name)
	return strings.TrimSpace(value)
}

// padding matches trailing zero components of a version, and leading zeros in its numbers.
var padding = regexp.MustCompile(`(?:\.0+)+$|\b0+\B`)

// sameVersion compares versions as installers write them: 24.9 is 24.09.00.0.
func sameVersion(a, b string) bool {
	return padding.ReplaceAllString(a, "") == padding.ReplaceAllString(b, "")
}
