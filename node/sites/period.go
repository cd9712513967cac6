package sites

import "time"

const dayLength = 24 * time.Hour

// day counts the days of UTC since 1970.
type day int32

func dayOf(t time.Time) day { return day(t.Unix() / int64(dayLength.Seconds())) }

func (d day) start() time.Time { return time.Unix(int64(d)*int64(dayLength.Seconds()), 0).UTC() }

// period is a range of days. until is exclusive.
type period struct{ from, until day }

func (p period) has(d day) bool { return p.from <= d && d < p.until }

// periodOf returns the billing period that has the day d, if periods begin on the given day of each month.
func periodOf(d day, billingDay int) period {
	year, month, _ := d.start().Date()
	begin := func(month time.Month) day {
		last := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC)
		return dayOf(last) - day(max(0, last.Day()-billingDay))
	}
	if d < begin(month) {
		month--
	}
	return period{begin(month), begin(month + 1)}
}
