package dnf

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"redflag/api"
)

// parseTable reads what dnf would do:
//
//	Upgrading:
//	 NAME ARCH VERSION REPOSITORY SIZE UNIT
//	     replacing  NAME.ARCH VERSION
//	Installing dependencies:
//	 …
//
// dnf wraps long lines, and prints bytes without a unit. The changes exclude skipped packages and weak
// dependencies. Installed is empty for packages that are not installed yet, and unknown for all
// others.
func parseTable(text string) (changes []api.PackageChange) {
	section := ""
	var fields []string
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if !strings.HasPrefix(line, " ") {
			section, fields = strings.TrimSuffix(content, ":"), nil
			continue
		}
		installs := section == "Installing" || section == "Installing dependencies"
		removes := strings.HasPrefix(section, "Removing")
		if !installs && !removes && section != "Upgrading" && section != "Downgrading" {
			continue
		}
		if old, ok := strings.CutPrefix(content, "replacing "); ok {
			if c, ok := replaced(strings.Fields(old), changes); ok {
				changes = append(changes, c)
			}
			continue
		}
		if !strings.HasPrefix(line, "  ") { // a line indented by two spaces continues the previous row
			fields = nil
		}
		read := len(fields) >= 3
		if fields = append(fields, strings.Fields(line)...); read || len(fields) < 3 {
			continue
		}
		c := api.PackageChange{Name: fields[0], Arch: fields[1], Version: strings.TrimPrefix(fields[2], "0:")} // dnf 5 prints every epoch
		if !api.ValidPackage(c.Name) || !api.ValidPackage(c.Arch) || !api.ValidPackageVersion(c.Version) {
			continue
		}
		if removes {
			c.Installed, c.Version = c.Version, ""
		} else if !installs {
			c.Installed = unknown
		}
		changes = append(changes, c)
	}
	return changes
}

// replaced reads the row of a package that the last of changes replaces. dnf 5 has the usual columns there, and such a
// row for the earlier version of each package too.
func replaced(row []string, changes []api.PackageChange) (c api.PackageChange, ok bool) {
	if len(row) < 2 || len(changes) == 0 {
		return c, false
	}
	last := changes[len(changes)-1]
	c.For = cmp.Or(last.For, last.Name)
	if len(row) > 2 {
		c.Name, c.Arch, c.Installed = row[0], row[1], strings.TrimPrefix(row[2], "0:")
		return c, c.Name != c.For
	}
	dot := strings.LastIndexByte(row[0], '.')
	c.Name, c.Arch, c.Installed = row[0][:max(0, dot)], row[0][dot+1:], strings.TrimPrefix(row[1], "0:")
	return c, dot > 0
}

// unknown stands for a version that dnf's table does not show.
const unknown = "?"

var summaryLine = regexp.MustCompile(`(?m)^(?:Install|Upgrade|Downgrade|Remove| (?:Installing|Upgrading|Downgrading|Removing):) +(\d+) [Pp]ackage`)

// checkTable returns an error if there are fewer changes than dnf's own summary counts. A row that
// was not parsed would be a change that was never compared with the patch set.
func checkTable(text string, changes []api.PackageChange) error {
	counted, read := 0, 0
	for _, match := range summaryLine.FindAllStringSubmatch(text, -1) {
		n, _ := strconv.Atoi(match[1]) // the pattern matches only digits
		counted += n
	}
	for _, c := range changes {
		if c.For == "" { // dnf does not count replaced packages
			read++
		}
	}
	if read < counted {
		return fmt.Errorf("dnf would change %d packages, and the agent understands %d of them", counted, read)
	}
	return nil
}

// parseSkipped returns the names of the packages that a table lists under "Skipping packages with …".
func parseSkipped(text string) (names []string) {
	skipping := false
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); !strings.HasPrefix(line, " ") {
			skipping = strings.HasPrefix(line, "Skipping packages") || (skipping && strings.HasPrefix(line, "("))
		} else if skipping && len(f) > 0 && !strings.HasPrefix(line, "  ") {
			names = append(names, f[0])
		}
	}
	return names
}
