package rpm

import (
	"strings"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/deltas/pkgbase"
	"redflag/internal/distro/sources/repomd"
)

// Bases finds the installed packages that downloads replace, from which the agent may rebuild them.
type Bases struct {
	installed Packages
	files     map[pkgbase.Package]api.Content // of installed versions that a repository still offers
}

// NewBases returns the bases among the installed packages.
func NewBases(installed Packages) *Bases {
	return &Bases{installed: installed, files: map[pkgbase.Package]api.Content{}}
}

// note remembers a package of a repository if it is installed. It must not be called beside Request.
func (b *Bases) note(p *repomd.Package, from repomd.Address) {
	if !b.installed.Has(p.Name, p.Arch, p.Version) || from.HasSecret() {
		return
	}
	if c := p.At(from.Root()); c.Validate() == nil {
		b.files[pkgbase.Package{Name: p.Name, Version: p.Version, Arch: p.Arch, RPM: true}] = c
	}
}

// Request returns the request for a package.
func (b *Bases) Request(wanted api.PatchPackage) local.Request {
	r, p := local.Request{Content: wanted.Content}, pkgbase.Package{Name: wanted.Name, Version: wanted.Version, Arch: wanted.Arch, RPM: true}
	var installed []pkgbase.Package
	for _, version := range b.installed[p.Name+"."+p.Arch] {
		installed = append(installed, pkgbase.Package{Name: p.Name, Version: version, Arch: p.Arch, RPM: true})
	}
	if base, ok := p.BaseAmong(installed); ok && wanted.Size >= deltaproto.LeastSize {
		r.Installed, r.InstalledFile = &pkgbase.Installed{Package: base, Root: "/"}, b.files[base]
	}
	return r
}

// RequestFile returns the request for a file that is called NAME-VERSION-RELEASE.ARCH.rpm, as packages usually are.
func (b *Bases) RequestFile(c api.Content, file string) local.Request {
	file, isPackage := strings.CutSuffix(file, ".rpm")
	dot := strings.LastIndexByte(file, '.')
	parts := strings.Split(file[:max(0, dot)], "-")
	n := len(parts) - 2
	if !isPackage || n < 1 {
		return local.Request{Content: c}
	}
	return b.Request(api.PatchPackage{Name: strings.Join(parts[:n], "-"), Version: strings.Join(parts[n:], "-"), Arch: file[dot+1:], Content: c})
}
