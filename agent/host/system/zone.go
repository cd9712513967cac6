package system

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// unusualZones has a zone for each rule of summer time, and for each offset that is not of whole hours.
var unusualZones = strings.Fields(`Europe/London Europe/Berlin Europe/Athens Europe/Chisinau Atlantic/Azores Asia/Jerusalem Asia/Beirut
	Africa/Cairo Africa/Casablanca America/St_Johns America/Halifax America/New_York America/Chicago America/Denver America/Los_Angeles
	America/Anchorage America/Adak America/Havana America/Miquelon America/Nuuk America/Santiago Australia/Adelaide Australia/Sydney
	Australia/Lord_Howe Pacific/Norfolk Pacific/Auckland Pacific/Chatham Pacific/Marquesas Asia/Tehran Asia/Kabul Asia/Kolkata
	Asia/Kathmandu Asia/Yangon Australia/Eucla Australia/Darwin`)

// Zone returns the machine's time zone, or "" if it is not known. Where the system has no name for it, as on Windows,
// the result is a zone with the same clock.
func (s *System) Zone() string {
	link, _ := os.Readlink(s.Path("etc/localtime")) // it may be a copy
	_, linked, _ := strings.Cut(link, "zoneinfo/")
	named, _ := s.Fact("etc/timezone")
	names := []string{strings.TrimPrefix(linked, "posix/"), named}
	if s.Root == "" {
		names = slices.Insert(names, 0, strings.TrimPrefix(os.Getenv("TZ"), ":"))
	}
	for _, name := range names {
		if isZone(name) {
			return name
		}
	}
	return localZone()
}

func isZone(name string) bool {
	_, err := time.LoadLocation(name)
	return name != "" && name != "Local" && err == nil
}

// UserZone returns the time zone of the person who runs this process. Unlike Zone it never settles for a near miss:
// the result is "" if TZ has rules that Go cannot read, or if no known zone has this computer's clock for the next year.
func UserZone() string {
	tz, isSet := os.LookupEnv("TZ")
	tz = commonName(strings.TrimPrefix(tz, ":"))
	switch {
	case !isSet || strings.HasPrefix(tz, "/") || isThisComputers(tz):
		return nameOfClock(time.Local, new(System).Zone(), time.Now())
	case tz == "":
		return "UTC"
	case isZone(tz):
		return tz
	}
	return ""
}

// nameOfClock returns a zone that has the offsets of another for the next year, or "". It prefers the name that the
// system claims, which is wrong in a container that has its host's /etc/localtime mounted.
func nameOfClock(local *time.Location, claimed string, now time.Time) string {
	for _, name := range []string{commonName(claimed), commonName(zoneLike(local, now))} {
		if name != "" && !isThisComputers(name) && daysAlike(local, name, now) > daysCompared {
			return name
		}
	}
	return ""
}

// isThisComputers reports whether a name in the zone database stands for another zone on each computer.
func isThisComputers(name string) bool { return name == "localtime" || name == "posixrules" }

// commonName returns the name under which every node and agent knows a zone.
func commonName(name string) string {
	name = strings.TrimPrefix(strings.TrimPrefix(name, "posix/"), "right/")
	if slices.Contains([]string{"Etc/UTC", "Etc/GMT+0", "UTC0"}, name) {
		return "UTC"
	}
	return name
}

var localZone = sync.OnceValue(func() string { return zoneLike(time.Local, time.Now()) })

// zoneLike returns a zone that has the offsets of another for the next year, or else the one that has them for longest.
func zoneLike(local *time.Location, now time.Time) (best string) {
	_, offset := now.In(local).Zone()
	most := 0
	for _, name := range append([]string{fmt.Sprintf("Etc/GMT%+d", -offset/3600)}, unusualZones...) { // these names have the opposite sign
		if days := daysAlike(local, name, now); days > most {
			best, most = name, days
		}
	}
	return best
}

const daysCompared = 366

// daysAlike counts the days from now on, up to one more than daysCompared, on which a named zone has the offset of local.
func daysAlike(local *time.Location, name string, now time.Time) (days int) {
	zone, err := time.LoadLocation(name)
	for err == nil && days <= daysCompared && sameOffset(now.AddDate(0, 0, days), local, zone) {
		days++
	}
	return days
}

func sameOffset(t time.Time, a, b *time.Location) bool {
	_, inA := t.In(a).Zone()
	_, inB := t.In(b).Zone()
	return inA == inB
}
