package cli

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
)

// Descriptions of the flags that take a selector.
const (
	TermsHelp  = "all, region:NAME, label:KEY=VALUE or agent:ID; may be repeated. A list of regions, IDs or values of one label matches any of them (label:site=berlin,newyork). If you combine different conditions, such as a region and a label, an agent must match all of them"
	ToHelp     = "agents to include: " + TermsHelp
	SelectHelp = "only agents that match: " + TermsHelp
)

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
			f.Value = typedFlag[time.Duration]{f.Value, func(text string) (time.Duration, error) {
				warnOfFlag(ValueWarning("--"+f.Name, api.SettingDuration, text))
				return api.ParseDuration(text)
			}}
			if f.DefValue == "0s" {
				f.DefValue = "0" // or the help would add "(default 0s)" to what 0 stands for
			}
		case strings.HasPrefix(kind, "stringTo") && f.DefValue == "[]":
			f.DefValue = "" // or the help of an empty map would end in "(default [])"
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

// ValueWarning returns the warning that a setting of the same type would get for the value of a flag, or "".
func ValueWarning(flag string, kind api.SettingType, value string) string {
	return api.SettingSpec{Key: api.SettingKey(flag), Type: kind}.Warning(value)
}

// warnOfFlag is PrintWarning for the time when flags are parsed, and no command is known.
func warnOfFlag(text string) {
	if text != "" {
		fmt.Fprintln(os.Stderr, "warning: "+Plain(text))
	}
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

// RateFlag parses the value of the named flag as a rate. It refuses 0, unless the value is stored: then it warns.
func RateFlag(name, value string, stored bool, warn func(string)) (api.Rate, error) {
	rate, err := api.ParseRate(value)
	if err != nil {
		return 0, Usagef("%s: %w", name, err)
	}
	spec := api.SettingSpec{Key: api.SettingKey(name), Type: api.SettingRate}
	if err := spec.RefuseZero(value); err != nil && !stored {
		return 0, err
	}
	if text := spec.Warning(value); text != "" {
		warn(text)
	}
	return rate, nil
}
