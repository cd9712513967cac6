package cli

import (
	"strings"
	"time"

	"redflag/agent/host/system"
	"redflag/api"
)

// A time or a window that a person types without a zone is in the zone of this computer. Nodes would read it as UTC,
// so every command passes it through a function of this file.

// Zone returns the time zone of this computer, under a name that nodes and agents know.
func Zone() (*time.Location, error) {
	name := system.UserZone()
	if name == "" {
		return nil, api.Errorf(api.CodeInvalid, "this computer's time zone is not known").
			WithHint("set the environment variable TZ to the name of your zone, such as Europe/Berlin or UTC")
	}
	return time.LoadLocation(name)
}

// withOwnZone completes a text with this computer's zone. That need not be known if the text names its zones.
func withOwnZone(text string, withZone func(text, zone string) string) (string, error) {
	if withZone(text, "UTC") == text {
		return text, nil
	}
	zone, err := Zone()
	if err != nil {
		return "", err
	}
	return withZone(text, zone.String()), nil
}

// A WindowReader parses the values of a flag such as --window. Like the setting, each value can contain several windows.
type WindowReader func(values []string) ([]api.Window, error)

// WindowsFlag is the WindowReader of the command line.
func WindowsFlag(values []string) ([]api.Window, error) {
	if len(values) == 0 {
		return nil, nil
	}
	text, err := withOwnZone(strings.Join(values, ";"), api.WindowsWithZone)
	if err != nil {
		return nil, err
	}
	return WindowsInUTC([]string{text}) // each has its zone by now
}

// WindowsInUTC is the WindowReader of values that are in force.
func WindowsInUTC(values []string) (windows []api.Window, err error) {
	for _, value := range values {
		for text := range strings.SplitSeq(value, ";") {
			w, err := api.ParseWindow(text)
			if err != nil {
				return nil, err
			}
			windows = append(windows, w)
		}
	}
	return windows, nil
}

// LacksZone reports whether one of some windows names no zone.
func LacksZone(values []string) bool {
	text := strings.Join(values, ";")
	return api.WindowsWithZone(text, "UTC") != text
}

// ParseTime reads a time, or a duration before now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	zone, unknown := Zone()
	if unknown == nil {
		return api.ParseTimeIn(text, now, zone)
	}
	at, err := api.ParseTime(text, now)
	if elsewhere, _ := api.ParseTimeIn(text, now, time.FixedZone("", 3600)); err == nil && !at.Equal(elsewhere) {
		return time.Time{}, unknown
	}
	return at, err
}

// ParseMoment converts the value of a flag such as --since to the format of the API.
func ParseMoment(text string) (string, error) {
	if text == "" {
		return "", nil
	}
	at, err := ParseTime(text, time.Now())
	return at.Format(time.RFC3339Nano), err
}
