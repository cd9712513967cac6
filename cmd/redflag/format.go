package main

import (
	"fmt"
	"time"

	"redflag/api"
)

// All listings print values with these functions, and sizes with api.Bytes.

// stamp renders a point in time in UTC, or "-" if there is none.
func stamp(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.UTC().Format(time.RFC3339)
}

// fineStamp is stamp with milliseconds, for logs and timelines.
func fineStamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z07:00") }

// ago renders the time since t, such as "5m ago".
func ago(t time.Time) string {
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

// span renders a measured duration, such as "1.25ms", "4.2s" or "3m20s".
func span[D time.Duration | api.Duration](took D) string {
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

// rateOf renders a measured rate, such as "48kbit" or "1.2mbit".
func rateOf(r api.Rate) string {
	if r <= 0 {
		return "-"
	}
	step := api.Rate(1)
	for r/step >= 1000 {
		step *= 10
	}
	return ((r + step/2) / step * step).String()
}

// percent renders a share. It rounds down, so that "100 %" means all.
func percent(part, all int64) string {
	if all == 0 {
		return "-"
	}
	return fmt.Sprintf("%d %%", part*100/all)
}
