package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
)

// All listings format values with the functions in this file, and sizes with api.Bytes.

// Day is 24 hours.
const Day = 24 * time.Hour

// Stamp renders a point in time in UTC, or "-" if there is none.
func Stamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// LocalTime renders a planned time in the zone of this computer.
func LocalTime(t time.Time) string { return t.Local().Format("Mon 2006-01-02 15:04 MST") }

// FineStamp is Stamp with milliseconds, for logs and timelines.
func FineStamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

// Ago renders the time since t, such as "5m ago".
func Ago(t time.Time) string {
	if t.IsZero() {
		return "never"
	}
	d := time.Since(t)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds ago", max(0, int(d.Seconds())))
	case d < time.Hour:
		return fmt.Sprintf("%dm ago", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh ago", int(d.Hours()))
	}
	return fmt.Sprintf("%dd ago", int(d.Hours()/24))
}

// Span renders a measured duration, such as "1.25ms", "4.2s" or "3m20s".
func Span[D time.Duration | api.Duration](took D) string {
	d, step := time.Duration(took), time.Second
	switch {
	case d < 10*time.Millisecond:
		step = 10 * time.Microsecond
	case d < time.Second:
		step = time.Millisecond
	case d < time.Minute:
		step = 100 * time.Millisecond
	}
	return d.Round(step).String()
}

// RateOf renders a measured rate, such as "48kbit" or "1.2mbit".
func RateOf(r api.Rate) string {
	if r <= 0 {
		return "-"
	}
	step := api.Rate(1)
	for r/step >= 1000 {
		step *= 10
	}
	return ((r + step/2) / step * step).String()
}

// Percent renders a share. It rounds down, so that "100 %" means all.
func Percent(part, all int64) string {
	if all == 0 {
		return "-"
	}
	return fmt.Sprintf("%d %%", part*100/all)
}

// SettingText renders the stored value of a setting as people write it, without rounding: "90d" for
// "2160h", and "2GB" for "2000000000B". A window without a zone gets UTC, because typed again it would mean other hours.
func SettingText(key api.SettingKey, value string) string {
	spec, _ := api.Spec(key)
	if spec.Type != api.SettingText && spec.RefuseZero(value) != nil {
		return "unlimited"
	}
	if key == api.SettingFreeze && value == api.FreezeExempt {
		return exempt
	}
	if d, err := api.ParseDuration(value); spec.Type == api.SettingDuration && err == nil && d > Day && d%Day == 0 {
		return fmt.Sprintf("%dd", d/Day)
	}
	if n, err := api.ParseBytes(value); spec.Type == api.SettingBytes && err == nil && strings.HasSuffix(value, "000B") {
		units := []string{"B", "kB", "MB", "GB", "TB"}
		for n%1000 == 0 && len(units) > 1 {
			n, units = n/1000, units[1:]
		}
		return fmt.Sprintf("%d%s", n, units[0])
	}
	return spec.WithZone(value, "UTC")
}

// exempt is the word for api.FreezeExempt.
const exempt = "exempt"

// SettingValue converts what was typed for a setting to the value that the cluster stores.
func SettingValue(spec api.SettingSpec, typed string) (string, error) {
	if spec.Key == api.SettingFreeze && strings.EqualFold(strings.TrimSpace(typed), exempt) {
		return api.FreezeExempt, nil
	}
	if err := spec.RefuseZero(typed); err != nil {
		return "", err
	}
	value, err := withOwnZone(typed, spec.WithZone)
	return spec.Portable(value), err
}

// StateText renders the state of a command for people. JSON and CSV keep the word "leased".
func StateText(s api.State) string {
	if s == api.StateLeased {
		return "sent"
	}
	return string(s)
}

// Counted renders a number of things: "1 node" or "3 nodes".
func Counted(n int, noun string) string { return text.Counted(n, noun) }

// FromNodes returns the bytes that came from nodes, in the swarm or over HTTPS.
func FromNodes(t api.Transfer) api.Bytes { return api.Bytes(t.FromNodes + t.FromFallback) }

// LabelText renders labels as KEY=VALUE, sorted by key.
func LabelText(labels map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, k+"="+labels[k])
	}
	return strings.Join(out, ",")
}

// YesOrDash renders a boolean table cell as "yes" or "-".
func YesOrDash(v bool) string {
	if v {
		return "yes"
	}
	return "-"
}

// Plain replaces control characters: text from machines must not control the
// operator's terminal.
func Plain(v any) string {
	return text.Printable(fmt.Sprint(v))
}

// Clipped truncates a table cell to 60 bytes: a selector can name thousands of agents.
func Clipped(s string) string { return text.Clip(s, 60) }
