package cli

import (
	"encoding/csv"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/internal/base/secreturl"
)

// once is a flag that takes one value, or one value per key. A second value replaces the first, which is
// rarely intended, so Set prints a warning. A second value for the same key is an error.
type once struct {
	pflag.Value
	name   string
	values map[string]string // by key; "" for a flag without keys
}

// Set implements pflag.Value.
func (o *once) Set(text string) error {
	pairs := map[string]string{"": text}
	if o.Type() == "stringToString" {
		pairs = map[string]string{}
		row, err := csv.NewReader(strings.NewReader(text)).Read() // as pflag does
		if err != nil {
			row = []string{text}
		}
		for _, pair := range row {
			key, value, _ := strings.Cut(pair, "=")
			pairs[key] = value
		}
	}
	for key, value := range pairs {
		have, twice := o.values[key]
		switch {
		case !twice || have == value:
		case key != "":
			return fmt.Errorf("%s has two values, %s and %s", key, have, value)
		case o.name == "token":
			fmt.Fprintln(os.Stderr, "warning: --token takes one value, but was given several times: the last one is used")
		default:
			fmt.Fprintf(os.Stderr, "warning: --%s takes one value, but was given several times: using %s instead of %s\n", o.name, secreturl.Redact(value), secreturl.Redact(have))
		}
		o.values[key] = value
	}
	return o.Value.Set(text)
}

// ReplaceFlag gives a flag another value, without the warning that a user gets for a second one.
func ReplaceFlag(cmd *cobra.Command, name, value string) error {
	if o, ok := cmd.Flag(name).Value.(*once); ok {
		clear(o.values)
	}
	return cmd.Flags().Set(name, value)
}

// NoteRepeated makes the flags of all commands below c detect when they are given a second value.
func NoteRepeated(c *cobra.Command) {
	EachFlag(c, func(f *pflag.Flag) {
		if _, done := f.Value.(*once); !done && (f.Value.Type() == "string" || f.Value.Type() == "stringToString") {
			f.Value = &once{f.Value, f.Name, map[string]string{}}
		}
	})
}
