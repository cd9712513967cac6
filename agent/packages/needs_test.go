package packages

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/distro/sources/pkgversion"
)

const (
	dpkgDependencies = "dpkg\ndebconf (>= 0.5) | debconf-2.0, mokutil, perl:any (>= 5), common (= 2.06-13), old (<< 9)\n"
	rpmDependencies  = "/bin/sh\nmokutil\nperl(x86-64) >= 5\ncommon = 2.06-13\nold < 9\nlibc.so.6()(64bit)\n"
)

func TestNeeds(t *testing.T) {
	for _, needs := range []func(string, string) bool{needsIn(dpkgDependencies, pkgversion.Debian), needsIn(rpmDependencies, pkgversion.RPM)} {
		for other, want := range map[[2]string]bool{
			{"mokutil", ""}: true, {"mokutil", "1"}: false, {"perl", "4"}: true, {"perl", "5"}: false,
			{"common", "2.06-12"}: true, {"old", "1"}: false, {"other", ""}: false,
		} {
			require.Equal(t, want, needs(other[0], other[1]), other)
		}
	}
}

func FuzzNeeds(f *testing.F) {
	f.Add(dpkgDependencies, "common", "1")
	f.Add(rpmDependencies, "perl", "1")
	f.Fuzz(func(t *testing.T, text, other, version string) {
		if needs := needsIn(text, pkgversion.Debian); needs(other, version) {
			require.True(t, needs(other, ""))
		}
	})
}
