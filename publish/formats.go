package publish

import (
	"io"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
)

// formats describes the payload types that agents pass to an installer of a specific operating system.
var formats = map[api.InstallType]struct {
	name, os, extension string
	magic               string // the first bytes; an encrypted RAUC bundle has none
}{
	api.InstallMSI:      {"a Windows Installer package", "windows", ".msi", "\xd0\xcf\x11\xe0"},
	api.InstallEXE:      {"a Windows program", "windows", ".exe", "MZ"},
	api.InstallRAUC:     {"a RAUC bundle", "linux", ".raucb", ""},
	api.InstallSWUpdate: {"an SWUpdate image", "linux", ".swu", "07070"},
}

// checkFormat refuses a file whose format does not match its type, and restricts the payload to the
// type's operating system.
func (p *Publisher) checkFormat(file string, how *api.Install) error {
	format, base := formats[how.Kind()], filepath.Base(file)
	f, _, err := open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	head := make([]byte, len(format.magic))
	if _, err := io.ReadFull(f, head); err != nil || string(head) != format.magic || !api.ValidFileName(base) || !strings.EqualFold(filepath.Ext(base), format.extension) {
		return api.Errorf(api.CodeInvalid, "%s is not %s with a name that ends in %s", base, format.name, format.extension).
			WithHint("pass a file of this format, or choose another --type")
	}
	var only api.TargetFor
	if p.For != nil {
		only = *p.For
	}
	if slices.ContainsFunc(only.OS, func(os string) bool { return os != format.os }) {
		return api.Errorf(api.CodeInvalid, "%s is for %s only", base, format.os).WithHint("leave --os out")
	}
	only.OS = []string{format.os}
	p.For = &only
	if how.Kind() == api.InstallEXE && how.Args == "" {
		p.warn(base+" gets no arguments: most setup programs then wait for a click, until the step times out",
			"publish it under a new version with its switch for a silent install, such as --args /S")
	}
	return nil
}

// suggestType warns of an installer or a system image that is published as a plain file. An .exe
// is often the application itself.
func (p *Publisher) suggestType(file string, how *api.Install) {
	for kind, format := range formats {
		if how.Kind() == api.InstallFile && kind != api.InstallEXE && strings.EqualFold(filepath.Ext(file), format.extension) {
			p.warn("machines will store "+filepath.Base(file)+", and not install it", "to install it, publish it under a new version with --type "+string(kind))
		}
	}
}
