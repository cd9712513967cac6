package policy

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDates(t *testing.T) {
	for _, c := range []struct{ when, now, date, end, next string }{
		{"every second Tuesday", "2027-01-12T00:00:00Z", "2027-01-12", "2027-01-13T00:00:00Z", "2027-02-09T00:00:00Z"},
		{"second tuesday 02:00-05:00", "2027-01-12T01:59:00Z", "2026-12-08", "2026-12-08T05:00:00Z", "2027-01-12T02:00:00Z"},
		{"saturday after second tuesday 22:00-04:00", "2027-01-17T03:00:00Z", "2027-01-16", "2027-01-17T04:00:00Z", "2027-02-13T22:00:00Z"},
		{"daily 00:30-01:00 Asia/Tokyo", "2027-01-11T16:00:00Z", "2027-01-12", "2027-01-11T16:00:00Z", "2027-01-12T15:30:00Z"},
		{"last sunday 02:00-03:00 Europe/Berlin", "2027-03-28T12:00:00Z", "2027-03-28", "2027-03-28T01:00:00Z", "2027-04-25T00:00:00Z"}, // the clocks skip it
	} {
		w, err := ParseWhen(c.when)
		require.NoError(t, err)
		now, err := time.Parse(time.RFC3339, c.now)
		require.NoError(t, err)
		last, ok := lastOccasion(w, now)
		require.True(t, ok)
		got := []string{last.date, last.end.UTC().Format(time.RFC3339), nextStarts(w, now, 1)[0].UTC().Format(time.RFC3339)}
		require.Equal(t, []string{c.date, c.end, c.next}, got, c.when)
	}
}

func TestAPolicyKnowsItsOwnSets(t *testing.T) {
	p := &Policy{Name: "eu"}
	for set, want := range map[string]bool{"2027-01-12-eu": true, "2027-01-12-west-eu": false, "2027-01-12-eu-west": false, "2027-01-12": false, "2027-01-eu": false} {
		_, own := p.dateOf(set)
		require.Equal(t, want, own, set)
	}
}
