package system

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// oddZones has a zone without summer time for each offset, in minutes, that is not of whole hours.
var oddZones = map[int]string{
	-570: "Pacific/Marquesas", 210: "Asia/Tehran", 270: "Asia/Kabul", 330: "Asia/Kolkata", 345: "Asia/Kathmandu",
	390: "Asia/Yangon", 525: "Australia/Eucla", 570: "Australia/Darwin",
}

// Zone returns the machine's time zone, or "" if it is not known. Where the system has no name for it, as on Windows,
// the result is a zone with the present offset.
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
	_, offset := time.Now().Zone()
	if offset%3600 != 0 {
		return oddZones[offset/60]
	}
	return fmt.Sprintf("Etc/GMT%+d", -offset/3600) // these names have the opposite sign
}
