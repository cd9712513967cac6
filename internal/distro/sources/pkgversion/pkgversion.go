// Package pkgversion compares package versions as their package managers do. It also compares them with
// versions as people write them.
//
// It must never run a package manager.
package pkgversion

import (
	"strings"

	debian "github.com/knqyf263/go-deb-version"
	rpm "github.com/knqyf263/go-rpm-version"

	"redflag/api"
)

// Check returns a CodeInvalid error for a version that cannot be compared.
func Check(version string) error {
	if _, err := debian.NewVersion(version); err != nil || !api.ValidPackageVersion(version) {
		return api.Errorf(api.CodeInvalid, "%.130q is not the version of a package", version)
	}
	return nil
}

// Order reports whether version a sorts before version b.
type Order func(a, b string) bool

// Debian is the Order of dpkg. A malformed version is neither older nor newer.
func Debian(a, b string) bool {
	first, err := debian.NewVersion(a)
	second, err2 := debian.NewVersion(b)
	return err == nil && err2 == nil && first.LessThan(second)
}

// RPM is the Order of rpm.
func RPM(a, b string) bool { return rpm.NewVersion(a).LessThan(rpm.NewVersion(b)) }

// Below reports whether an installed version is older than limit, which a person has written. Few
// people know the epoch of a package, the number before a colon, so the epoch is ignored unless limit
// has one.
func Below(older Order, installed, limit string) bool {
	return older(epochLike(installed, limit), limit)
}

// Matches reports whether an installed version begins with all parts of wanted: 5.6.1 matches
// 1:5.6.1-2, but not 5.6.10. Debian writes a return to an older release as 5.6.1+really5.4.5-1,
// which matches 5.4.5 and not 5.6.1.
func Matches(installed, wanted string) bool {
	installed = epochLike(installed, wanted)
	if _, actual, ok := strings.Cut(installed, "really"); ok && !strings.Contains(wanted, "really") {
		installed = strings.TrimLeft(actual, ".-+")
	}
	rest, ok := strings.CutPrefix(installed, wanted)
	return ok && (rest == "" || rest[0] < '0' || rest[0] > '9')
}

// epochLike removes the epoch from version if other has none.
func epochLike(version, other string) string {
	if _, rest, ok := strings.Cut(version, ":"); ok && !strings.Contains(other, ":") {
		return rest
	}
	return version
}
