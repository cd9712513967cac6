//go:build linux

package harness

import (
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// PatchSource is a package source whose packages a private root can install.
type PatchSource struct {
	*AptSource
	Ln   net.Listener
	root *PrivateRoot // for commands of the operator
}

// NewPatchSource serves an empty source, and allows nodes to fetch from it.
func NewPatchSource(t *testing.T, r *PrivateRoot) PatchSource {
	t.Helper()
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return NewPatchSourceOn(t, r, ln)
}

// NewPatchSourceOn is NewPatchSource with the caller's listener.
func NewPatchSourceOn(t *testing.T, r *PrivateRoot, ln net.Listener) PatchSource {
	t.Helper()
	s := PatchSource{NewAptSource(t, ln), ln, r}
	r.Allow(s.Host)
	return s
}

// Release adds a version of packages to the source.
func (s PatchSource) Release(version string, packages ...Deb) {
	s.t.Helper()
	for _, d := range packages {
		d.Version = version
		b, err := os.ReadFile(s.root.Pack(d))
		require.NoError(s.t, err)
		require.NoError(s.t, os.WriteFile(s.Pool(d.Name+d.Arch, version), b, 0o644))
	}
	s.Index()
}

// Use makes the source the only one of a machine.
func (s PatchSource) Use(r *PrivateRoot) {
	s.t.Helper()
	key, err := os.ReadFile(s.Key)
	require.NoError(s.t, err)
	r.Write("/etc/apt/test.gpg", string(key), 0o644)
	r.Must("rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*")
	r.Write("/etc/apt/sources.list", s.Line("/etc/apt/test.gpg")+"\n", 0o644)
}

// Approve approves a patch set.
func (s PatchSource) Approve(version string, flags ...string) {
	s.t.Helper()
	s.root.Approve(version, flags...)
}
