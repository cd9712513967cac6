package dnf

import (
	"regexp"
	"slices"
	"strings"

	"redflag/agent/packages/holdfile"
	"redflag/internal/distro/excluded"
)

const (
	// holdsFile has the only list of excluded packages that each dnf reads without a plugin.
	holdsFile = "etc/dnf/dnf.conf"
	// holdsComment begins the line that says which words of that list are RedFlag's.
	holdsComment = "# " + holdfile.Mark
)

var excludeKey = regexp.MustCompile(`^exclude(pkgs)?\s*=`)

// exclusionOf returns dnf's word for an entry.
func exclusionOf(entry string) string { return strings.Replace(entry, "=", "-", 1) }

// mainConfig is dnf.conf with the list of excluded packages taken apart.
type mainConfig struct {
	before, after []string // lines
	key           string   // with its equals sign
	others        []string // the administrator's words on the list's first line
	held          excluded.Packages
}

// parseMainConfig finds the last list of the section main, because it overrides an earlier one.
func parseMainConfig(text string) mainConfig {
	var lines, marked []string
	header, list, inMain := -1, -1, false
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if entries, ok := strings.CutPrefix(line, holdsComment); ok {
			marked = strings.Fields(entries)
			continue
		}
		if strings.HasPrefix(line, "[") {
			inMain = strings.HasPrefix(line, "[main]")
			if inMain {
				header = len(lines)
			}
		} else if inMain && excludeKey.MatchString(line) {
			list = len(lines)
		}
		lines = append(lines, line)
	}
	c := mainConfig{key: "excludepkgs="}
	switch {
	case header < 0:
		c.before = append(lines, "[main]")
	case list < 0:
		c.before, c.after = lines[:header+1], lines[header+1:]
	default:
		c.before, c.after, c.key = lines[:list], lines[list+1:], excludeKey.FindString(lines[list])
		c.others = strings.Fields(strings.ReplaceAll(lines[list][len(c.key):], ",", " "))
	}
	for _, entry := range marked {
		if i := slices.Index(c.others, exclusionOf(entry)); i >= 0 {
			c.others = slices.Delete(c.others, i, i+1)
			c.held = append(c.held, entry)
		}
	}
	return c
}

// with returns the file with other entries of RedFlag.
func (c mainConfig) with(entries excluded.Packages) string {
	var list []string
	if len(entries) > 0 {
		list = append(list, holdsComment+strings.Join(entries, " "))
	}
	words := slices.Clone(c.others)
	for _, entry := range entries {
		words = append(words, exclusionOf(entry))
	}
	continued := len(c.after) > 0 && strings.TrimLeft(c.after[0], " \t") != c.after[0]
	if len(words) > 0 || continued {
		list = append(list, c.key+strings.Join(words, ","))
	}
	return strings.Join(slices.Concat(c.before, list, c.after), "\n") + "\n"
}

// Holds implements packages.Holder.
func (m *Manager) Holds() (excluded.Packages, error) {
	text, err := holdfile.Read(m.Path(holdsFile))
	return parseMainConfig(text).held, err
}

// SetHolds implements packages.Holder.
func (m *Manager) SetHolds(entries excluded.Packages) error {
	text, err := holdfile.Read(m.Path(holdsFile))
	if err != nil {
		return err
	}
	return holdfile.Write(m.Path(holdsFile), parseMainConfig(text).with(entries))
}

// HowToRelease implements packages.Holder.
func (m *Manager) HowToRelease() string {
	return "delete it from the list of excluded packages in /" + holdsFile
}
