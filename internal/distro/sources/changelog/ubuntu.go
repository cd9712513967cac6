package changelog

import (
	"regexp"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources/pkgversion"
)

// Each kernel of Ubuntu comes in new packages, so the only update is that of a metapackage such as
// linux-image-generic. Its changelog names no CVEs, and neither does that of the signed image. The package with the
// kernel's modules has them.

// ubuntuMeta begins the names of the metapackages' sources: linux-meta-aws belongs to linux-aws.
const ubuntuMeta = "linux-meta"

var kernelVersion = regexp.MustCompile(`^(\d+\.\d+\.\d+)[.-](\d+)\.`)

// abiOf returns 5.15.0-91 for the kernel 5.15.0-91.101 and for its metapackage 5.15.0.91.88, or "" for another form.
func abiOf(version string) string {
	m := kernelVersion.FindStringSubmatch(version)
	if m == nil {
		return ""
	}
	return m[1] + "-" + m[2]
}

// UbuntuKernel says where the changelog of the kernel is, if l belongs to one of Ubuntu's metapackages: in a package
// of that source whose name has that prefix.
func (l *Log) UbuntuKernel() (source, prefix string, ok bool) {
	variant, ok := strings.CutPrefix(l.Source, ubuntuMeta)
	if !ok {
		return "", "", false
	}
	return "linux" + variant, "linux-modules-" + abiOf(l.Version) + "-", true
}

// kernelFixes returns what the kernel fixes for a machine that has the installed version of the metapackage.
func (l *Log) kernelFixes(installed string) api.Fixes {
	kernel, have := &Log{Entries: l.Kernel}, abiOf(installed)
	for i, e := range l.Kernel {
		if abi := abiOf(e.Version); abi != "" && have != "" && !pkgversion.Debian(have, abi) {
			return kernel.since(installed, pkgversion.Debian, l.Kernel[:i], true)
		}
	}
	return kernel.since(installed, pkgversion.Debian, l.Kernel, false)
}
