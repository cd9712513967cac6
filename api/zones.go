package api

import (
	"slices"
	"strings"
)

// Nodes and agents read a window, a freeze or a schedule without a zone as UTC. A client therefore adds its user's zone
// to what was typed, and UTC to what it shows of a stored value.

// WindowsWithZone adds a zone to each window in text that names none. All else stays as it is, mistakes too.
func WindowsWithZone(text, zone string) string { return partsWithZone(text, zone, windowWithZone) }

// WithZone is WindowsWithZone for a value of the setting, if that has windows, freezes or a schedule.
func (s SettingSpec) WithZone(value, zone string) string {
	switch s.Unit {
	case unitOfWindows:
		return WindowsWithZone(value, zone)
	case unitOfFreeze:
		return partsWithZone(value, zone, freezeWithZone)
	case unitOfSchedule:
		return partsWithZone(value, zone, hoursWithZone)
	}
	return value
}

func partsWithZone(text, zone string, withZone func(part, zone string) string) string {
	parts := strings.Split(text, ";")
	for i, part := range parts {
		trimmed := strings.TrimSpace(part)
		parts[i] = strings.Replace(part, trimmed, withZone(trimmed, zone), 1)
	}
	return strings.Join(parts, ";")
}

func windowWithZone(text, zone string) string {
	if _, err := ParseWindow(text); err != nil || splitWindow(text)[4] != "" {
		return text
	}
	return text + " " + zone
}

func freezeWithZone(text, zone string) string {
	if f, ok := parseFreeze(text); !ok || f.zone != "" {
		return text
	}
	return text + " " + zone
}

func hoursWithZone(text, zone string) string {
	words, rates := splitHours(text)
	window := strings.Join(words, " ")
	zoned := windowWithZone(window, zone)
	if zoned == window {
		return text
	}
	return strings.Join(slices.Insert(rates, 0, zoned), " ")
}
