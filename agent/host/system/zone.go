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
		if _, err := time.LoadLocation(name); name != "" && name != "Local" && err == nil {
			return name
		}
	}
	return localZone()
}

var localZone = sync.OnceValue(func() string { return zoneLike(time.Local, time.Now()) })

// zoneLike returns a zone that has the offsets of another for the next year, or else the one that has them for longest.
func zoneLike(local *time.Location, now time.Time) (best string) {
	_, offset := now.In(local).Zone()
	most := 0
	for _, name := range append([]string{fmt.Sprintf("Etc/GMT%+d", -offset/3600)}, unusualZones...) { // these names have the opposite sign
		zone, err := time.LoadLocation(name)
		days := 0
		for err == nil && days <= 366 && sameOffset(now.AddDate(0, 0, days), local, zone) {
			days++
		}
		if days > most {
			best, most = name, days
		}
	}
	return best
}

func sameOffset(t time.Time, a, b *time.Location) bool {
	_, inA := t.In(a).Zone()
	_, inB := t.In(b).Zone()
	return inA == inB
}
