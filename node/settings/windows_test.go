package settings

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestWindowsAreExplained(t *testing.T) {
	at := func(day, hour int) time.Time { return time.Date(2027, time.January, day, hour, 0, 0, 0, time.UTC) }
	now := at(1, 12) // a Friday
	for _, c := range []struct {
		text, zone string
		open       bool
		opens      time.Time
	}{
		{text: "weekdays 9am-5pm", open: true},
		{text: "second tuesday +3 02:00-05:00 Europe/Berlin", zone: "Asia/Tokyo", opens: at(15, 1)},
		{text: "02:00-05:00 local", zone: "Asia/Tokyo", opens: at(1, 17)},
		{text: "02:00-05:00 local"},
		{text: "02:00-05:00 local", zone: "local"},
		{text: "2020-01-04 02:00-05:00"},
	} {
		window, err := api.ParseWindow(c.text)
		require.NoError(t, err)
		got, err := windowsAt(c.text, c.zone, now)
		require.NoError(t, err)
		require.Equal(t, []WindowExplained{{Window: window, Open: c.open, Opens: c.opens}}, got, c.text)
	}
	tooMany := strings.Repeat("02:00-05:00;", api.MaxWindows) + "02:00-05:00"
	for _, text := range []string{"someday", "02:00-05:00 local", tooMany} {
		_, err := windowsAt(text, "Nowhere/Town", now)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), text)
	}
}
