package simtest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// OS is a release of the distribution.
type OS int

// The releases. Machines have the first until they are upgraded.
const (
	Bookworm OS = iota
	Trixie
)

// trixieEpoch begins the versions of Trixie's packages, so that they are higher than all of Bookworm.
const trixieEpoch = "1300."

// String returns the codename.
func (o OS) String() string { return [...]string{"bookworm", "trixie"}[o] }

// Version returns the version in which the release has an update.
func (o OS) Version(update string) string {
	if o == Trixie {
		return trixieEpoch + update
	}
	return update
}

func (o OS) suite() string { return "/dists/" + o.String() + "/" }

// Package is a version of a package.
type Package struct{ Name, Version string }

// String returns the name and the version.
func (p Package) String() string { return p.Name + " " + p.Version }

// OS returns the release that has the version.
func (p Package) OS() OS {
	if strings.HasPrefix(p.Version, trixieEpoch) {
		return Trixie
	}
	return Bookworm
}

// Drift points the machine's source at the next release, as happens to one that is named "stable".
func (m *Machine) Drift() {
	m.note(func(r *Record) { r.Source = Trixie })
}

// Upgrade upgrades the machine to the next release by hand.
func (m *Machine) Upgrade() {
	m.Off()
	m.note(func(r *Record) {
		r.OS, r.Source = Trixie, Trixie
		r.Edited = time.Now()
		for name := range r.Packages {
			r.Packages[name] = Trixie.Version("1")
		}
	})
	m.On()
}

// Remove removes a package by hand.
func (m *Machine) Remove(name string) {
	m.note(func(r *Record) {
		r.Edited = time.Now()
		delete(r.Packages, name)
	})
}

// newRoot returns the root directory for one boot of the machine.
func (m *Machine) newRoot() string {
	t := m.fleet.T
	root := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(root, "run/systemd/system"), 0o700))
	require.NoError(t, os.Mkdir(filepath.Join(root, "etc"), 0o700))
	release := m.Record().OS
	facts := fmt.Appendf(nil, "ID=debian\nVERSION_ID=%d\nVERSION_CODENAME=%s\nSUPPORT_END=2099-01-01\n", 12+release, release)
	require.NoError(t, os.WriteFile(filepath.Join(root, "etc/os-release"), facts, 0o600))
	return root
}
