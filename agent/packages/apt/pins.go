package apt

import (
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"redflag/internal/base/durable"
)

// Priorities of package versions, see apt_preferences(5).
const (
	anyPriority      = math.MinInt
	priorityNever    = -1
	priorityOptional = 100 // this or lower: backports and experimental, which apt installs only on request
	priorityInstall  = 500
	priorityApproved = 1000
	priorityBack     = 1001 // replaces a newer version
)

// namesPerPin limits the length of a line in apt's preferences.
const namesPerPin = 200

// pin writes apt preferences that allow the chosen versions: filePins keeps all other installed
// packages as they are, and fileOpenPins leaves them to the machine's own preferences. Entries that
// name a package override wildcard entries, which also lose to APT::Default-Release. The first
// matching entry wins, so our entries come before those of the machine's administrators.
func (j *job) pin(take []choice) error {
	priority := priorityApproved
	if j.Back {
		priority = priorityBack
	}
	var chosen, rest []byte
	for _, c := range j.refused {
		chosen = appendPin(chosen, j.key(c.Name, c.Arch), "version "+c.Version, priorityNever)
	}
	for _, c := range take {
		chosen = appendPin(chosen, j.key(c.Name, c.Arch), "version "+c.Version, priority)
	}
	for name, version := range j.newPackages {
		chosen = appendPin(chosen, name, "version "+version, priorityApproved)
	}
	for _, c := range j.unfinished {
		// Of a new package that was cut short, apt sees two versions with one number. It must fetch that of the source.
		if c.Installed == c.Version {
			chosen = appendPin(chosen, j.key(c.Name, c.Arch), "version "+c.Version, priorityApproved)
		}
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(j.installed)), namesPerPin) {
		rest = appendPin(rest, strings.Join(names, " "), "release a=now", priorityInstall)
		rest = appendPin(rest, strings.Join(names, " "), "version *", priorityNever)
	}
	if err := durable.WriteFile(filepath.Join(j.Dir, fileOpenPins), slices.Concat(chosen, j.own.preferences), 0o644); err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(j.Dir, filePins), slices.Concat(chosen, rest, j.own.preferences), 0o644)
}

func appendPin(text []byte, names, pin string, priority int) []byte {
	return fmt.Appendf(text, "Package: %s\nPin: %s\nPin-Priority: %d\n\n", names, pin, priority)
}
