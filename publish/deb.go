package publish

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/deb"
)

// debArch maps Debian's names of architectures to Go's, where they differ.
var debArch = map[string]string{
	"armhf": "arm", "armel": "arm", "i386": "386", "ppc64el": "ppc64le", "mips64el": "mips64le", "mipsel": "mipsle", "loong64": "loong64",
}

// checkDeb refuses a file that is no Debian package, and signs a package for the
// machines of its architecture alone.
func (p *Publisher) checkDeb(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	pkg, err := deb.Open(f)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%s is not a Debian package: %v", filepath.Base(file), err).
			WithHint("give a .deb file, or another --type")
	}
	arch := pkg.Control["Architecture"]
	if arch == "all" {
		return nil
	}
	if name, ok := debArch[arch]; ok {
		arch = name
	}
	if p.For != nil && len(p.For.Arch) > 0 {
		if !slices.Equal(p.For.Arch, []string{arch}) {
			return api.Errorf(api.CodeInvalid, "%s is for %s machines, and not for %s", filepath.Base(file), arch, strings.Join(p.For.Arch, ", ")).
				WithHint("publish the package for those machines, or leave --arch out")
		}
		return nil
	}
	var only api.TargetFor
	if p.For != nil {
		only = *p.For
	}
	only.Arch = []string{arch}
	p.For = &only
	return nil
}
