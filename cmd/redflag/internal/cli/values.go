package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
)

// Descriptions of the flags that take a selector.
const (
	TermsHelp  = "all, region:NAME, label:KEY=VALUE or agent:ID; may be repeated: several names or values of one kind are alternatives (label:site=berlin,newyork), and agents must match every kind and every label"
	ToHelp     = "agents to include: " + TermsHelp
	SelectHelp = "only agents that match: " + TermsHelp
)

// NewValuesHelp is the help topic about the forms of values.
func NewValuesHelp() *cobra.Command {
	return &cobra.Command{
		Use:   "values",
		Short: "How to write rates, sizes, durations, times, windows and selectors",
		Long: `Flags and settings take the same forms everywhere.

  rate      8mbit, 8Mbps, "1 MB/s", 512KiB/s, unlimited
  size      512MiB, 2GiB (powers of 1024), 2GB (powers of 1000)
  duration  90s, 1h30m, 1d, 2w, "3 days", "6 months" (of 30 days), 1y (365 days)
  time      2026-03-01, "2026-03-01 12:00", 2026-03-01T12:00:00+01:00,
            today, 08:00, "yesterday 22:00", or a duration before now: 3d, "2h ago"
  window    22:00-06:00 (daily), "saturday 02:00-05:00", "weekends 00:00-24:00",
            "mon-fri 22:00-04:00 Europe/Berlin"
  selector  all, region:eu-west, agent:kiosk-17, label:site=berlin or site=berlin;
            site=berlin,paris is either site, and site=berlin,role=till needs both labels
  switch    true, yes, on; false, no, off
  percent   95, 95%

Times and windows without a zone are in UTC, and listings print UTC.
A value with two readings, such as 8M, is refused, and the error names both.`,
	}
}

// typedFlag is a flag that accepts values in the forms that people type. parse converts them to the form
// that pflag reads.
type typedFlag[T any] struct {
	pflag.Value
	parse func(string) (T, error)
}

// Set implements pflag.Value.
func (f typedFlag[T]) Set(text string) error {
	v, err := f.parse(text)
	if err != nil {
		return err
	}
	return f.Value.Set(fmt.Sprint(v))
}

// boolFlag is a typedFlag for which --help shows no default of false, and the shell completes no value.
type boolFlag struct{ typedFlag[bool] }

// IsBoolFlag tells pflag that the flag is a switch.
func (boolFlag) IsBoolFlag() bool { return true }

// EachFlag calls visit for the flags of c and of all commands below it.
func EachFlag(c *cobra.Command, visit func(*pflag.Flag)) {
	c.Flags().VisitAll(visit)
	c.PersistentFlags().VisitAll(visit)
	for _, sub := range c.Commands() {
		EachFlag(sub, visit)
	}
}

// ReadValues wraps every duration, switch and number flag below c in a typedFlag.
func ReadValues(c *cobra.Command) {
	EachFlag(c, func(f *pflag.Flag) {
		switch kind := f.Value.Type(); {
		case kind == "duration":
			f.Value = typedFlag[time.Duration]{f.Value, api.ParseDuration}
			if f.DefValue == "0s" {
				f.DefValue = "0" // or the help would add "(default 0s)" to what 0 stands for
			}
		case kind == "bool":
			f.Value = boolFlag{typedFlag[bool]{f.Value, api.ParseBool}}
		case kind != "int":
		case f.Name == "success-threshold" || f.Name == "max-failure-ratio":
			f.Value = typedFlag[int]{f.Value, api.ParsePercent}
		case strings.HasSuffix(f.Name, "days"):
			f.Value = typedFlag[int64]{f.Value, parseDays}
		default:
			f.Value = typedFlag[int64]{f.Value, parseNumber}
		}
	})
}

// parseNumber reads a whole number. A leading zero does not make it octal.
func parseNumber(text string) (int64, error) {
	for _, base := range []int{10, 0} {
		if n, err := strconv.ParseInt(strings.TrimSpace(text), base, 64); err == nil {
			return n, nil
		}
	}
	return 0, fmt.Errorf("%.40q is not a whole number: write digits only", text)
}

// parseDays reads a number of days, or a duration of whole days.
func parseDays(text string) (int64, error) {
	if d, err := api.ParseDuration(text); err == nil && d%Day == 0 {
		return int64(d / Day), nil
	}
	return parseNumber(text)
}

// WindowsFlag parses the values of --window. Like the setting, each value can contain several windows.
func WindowsFlag(values []string) (windows []api.Window, err error) {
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

// ParseMoment converts a time, or a duration before now, to the format of the API.
func ParseMoment(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	at, err := api.ParseTime(s, time.Now())
	return Stamp(at), err
}

// RateFlag parses the value of the named flag as a rate.
func RateFlag(name, value string, warn func(string)) (api.Rate, error) {
	rate, err := api.ParseRate(value)
	if err != nil {
		return 0, Usagef("%s: %w", name, err)
	}
	if text := api.ZeroRateWarning(name, value); text != "" {
		warn(text)
	}
	return rate, nil
}

// HideFlag hides a flag from --help. Flags of earlier versions are hidden, but kept for scripts.
func HideFlag(f *pflag.FlagSet, name string) { f.Lookup(name).Hidden = true }
