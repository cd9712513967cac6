package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
)

// newValuesHelp is the help topic about the forms of values.
func newValuesHelp() *cobra.Command {
	return &cobra.Command{
		Use:   "values",
		Short: "How to write rates, sizes, durations, times, windows and selectors",
		Long: `Flags and settings take the same forms everywhere.

  rate      8mbit, 8Mbps, "1 MB/s", 512KiB/s, unlimited
  size      512MiB, 2GiB (powers of 1024), 2GB (powers of 1000)
  duration  90s, 1h30m, 1d, 2w, "3 days"
  time      2026-03-01, "2026-03-01 12:00", 2026-03-01T12:00:00+01:00,
            today, yesterday, or a duration before now: 3d, "2h ago"
  window    22:00-06:00 (daily), "saturday 02:00-05:00", "weekends 00:00-24:00",
            "mon-fri 22:00-04:00 Europe/Berlin"
  selector  all, region:eu-west, agent:kiosk-17, label:site=berlin or site=berlin;
            site=berlin,paris is either site, and site=berlin,role=till needs both labels

Times and windows without a zone are in UTC, and listings print UTC.
A value with two readings, such as 8M, is refused, and the error names both.`,
	}
}

// durationFlag is a flag of type duration that takes all forms of api.ParseDuration.
type durationFlag struct{ pflag.Value }

// Set implements pflag.Value.
func (f durationFlag) Set(text string) error {
	d, err := api.ParseDuration(text)
	if err != nil {
		return err
	}
	return f.Value.Set(d.String())
}

// eachFlag calls visit for the flags of c and of all commands below it.
func eachFlag(c *cobra.Command, visit func(*pflag.Flag)) {
	c.Flags().VisitAll(visit)
	c.PersistentFlags().VisitAll(visit)
	for _, sub := range c.Commands() {
		eachFlag(sub, visit)
	}
}

// readDurations makes all flags of type duration below c a durationFlag.
func readDurations(c *cobra.Command) {
	eachFlag(c, func(f *pflag.Flag) {
		if f.Value.Type() == "duration" {
			f.Value = durationFlag{f.Value}
		}
	})
}

// moment converts a time, or a duration before now, to the format of the API.
func moment(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	at, err := api.ParseTime(s, time.Now())
	return stamp(at), err
}

// rateFlag reads the value of the flag with this name as a rate.
func rateFlag(name, value string, warn func(string)) (api.Rate, error) {
	rate, err := api.ParseRate(value)
	if err != nil {
		return 0, usageError{fmt.Errorf("%s: %w", name, err)}
	}
	if text := api.ZeroRateWarning(name, value); text != "" {
		warn(text)
	}
	return rate, nil
}
