// Package debrelease knows Debian's releases, and how package sources change from one to the next. Nodes
// and agents share it, so that a patch set has the indexes that machines request. It must never read or write a file.
package debrelease

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// numbers has the version of each release, by its codename.
var numbers = map[string]int{"buster": 10, "bullseye": 11, "bookworm": 12, "trixie": 13, "forky": 14, "duke": 15}

// Covered is the release whose release notes the agent's checks follow. Each release has traps of its own,
// and there is no rollback, so upgrades to other releases are refused.
const Covered = "trixie"

// upgraders has the programs that upgrade other systems, by the ID in os-release.
var upgraders = map[string]string{
	"ubuntu":        "do-release-upgrade",
	"fedora":        "dnf system-upgrade",
	"rhel":          "Leapp",
	"almalinux":     "ELevate",
	"opensuse-leap": "zypper dup",
	"sles":          "zypper migration",
}

// Number returns the version of a release, or 0 for an unknown codename.
func Number(codename string) int { return numbers[codename] }

// Check returns an error unless a machine can be upgraded from one codename to the other. id is the ID in its os-release.
func Check(id, current, next string) error {
	from := numbers[current]
	to := numbers[next]
	switch {
	case id != "debian":
		return fmt.Errorf("only Debian can be upgraded, and the machine has %s: use %s", id, cmp.Or(upgraders[id], "that system's own upgrader"))
	case from == 0:
		return errors.New("the machine has no stable release of Debian that this version of RedFlag knows: upgrade it by hand")
	case to != 0 && to <= from:
		return fmt.Errorf("the machine has %s, and %s is not newer", current, next)
	case to > from+1:
		return fmt.Errorf("the machine has %s, and Debian upgrades one release at a time: bring it to Debian %d first", current, from+1)
	case next != Covered:
		return fmt.Errorf("this version of RedFlag knows only the upgrade to %s: upgrade to %s by hand, or with a version that knows it", Covered, next)
	}
	return nil
}

// Codename returns the codename of a version such as "12" or "12.5", or "" for an unknown one.
func Codename(version string) string {
	major, _, _ := strings.Cut(version, ".")
	for name, number := range numbers {
		if strconv.Itoa(number) == major {
			return name
		}
	}
	return ""
}

// Previous returns the codename of the release before another, or "".
func Previous(codename string) string { return Codename(strconv.Itoa(numbers[codename] - 1)) }

// Release returns the api.OSFacts.Release of the machines that run a release.
func Release(codename string) string { return "debian " + strconv.Itoa(numbers[codename]) }
