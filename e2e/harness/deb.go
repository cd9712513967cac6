//go:build linux

package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"
)

// Deb is a small package.
type Deb struct {
	Name, Version string
	Arch          string // all, if empty
	Depends       string
	Source        string // name of its source package
	DocsIn        string // package to which /usr/share/doc/NAME is a link
	Fields        string // extra lines for its control file
	// The lines of its maintainer scripts; none if empty.
	Preinst, Postinst, Prerm, Postrm string
	Conffile                         string            // content of /etc/NAME.conf
	Files                            map[string]string // content by path, besides /usr/share/NAME/version
}

// Pack builds the package on this machine and returns its path.
func (r *PrivateRoot) Pack(d Deb) string {
	r.T.Helper()
	dir, err := os.MkdirTemp(r.T.TempDir(), "deb")
	require.NoError(r.T, err)
	write := func(name, content string, mode os.FileMode) {
		path := filepath.Join(dir, "pkg", name)
		require.NoError(r.T, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(r.T, os.WriteFile(path, []byte(content), mode))
	}
	if d.Arch == "" {
		d.Arch = "all"
	}
	control := fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: %s\nMaintainer: nobody <nobody@example.invalid>\nDescription: a test\n", d.Name, d.Version, d.Arch)
	if d.Depends != "" {
		control += "Depends: " + d.Depends + "\n"
	}
	if d.Source != "" {
		control += "Source: " + d.Source + "\n"
	}
	if docs := filepath.Join(dir, "pkg/usr/share/doc"); d.DocsIn != "" {
		require.NoError(r.T, os.MkdirAll(docs, 0o755))
		require.NoError(r.T, os.Symlink(d.DocsIn, filepath.Join(docs, d.Name)))
	}
	write("DEBIAN/control", control+d.Fields, 0o644)
	for name, lines := range map[string]string{"preinst": d.Preinst, "postinst": d.Postinst, "prerm": d.Prerm, "postrm": d.Postrm} {
		if lines != "" {
			write("DEBIAN/"+name, "#!/bin/sh\n"+lines+"\n", 0o755)
		}
	}
	if d.Conffile != "" {
		write("DEBIAN/conffiles", "/etc/"+d.Name+".conf\n", 0o644)
		write("etc/"+d.Name+".conf", d.Conffile, 0o644)
	}
	write("usr/share/"+d.Name+"/version", d.Version, 0o644)
	for name, content := range d.Files {
		write(name, content, 0o644)
	}
	path := filepath.Join(dir, fmt.Sprintf("%s_%s_%s.deb", d.Name, strings.ReplaceAll(d.Version, ":", "%3a"), d.Arch))
	out, err := exec.Command("dpkg-deb", "-Zgzip", "--root-owner-group", "--build", filepath.Join(dir, "pkg"), path).CombinedOutput()
	require.NoError(r.T, err, string(out))
	return path
}

// InstallByHand installs a package as an administrator does, without RedFlag.
func (r *PrivateRoot) InstallByHand(debPath string) {
	r.T.Helper()
	b, err := os.ReadFile(debPath)
	require.NoError(r.T, err)
	r.Write("/root/by-hand.deb", string(b), 0o644)
	r.Must("DEBIAN_FRONTEND=noninteractive dpkg --install /root/by-hand.deb")
}

// Dpkg returns the version and the state of a package as printed by
// dpkg-query, such as "1.0 install ok installed", or "none".
func (r *PrivateRoot) Dpkg(name string) string {
	r.T.Helper()
	out, err := r.Sh("dpkg-query --show --showformat='${Version} ${Status}' " + name)
	if err != nil {
		return "none"
	}
	return out
}
