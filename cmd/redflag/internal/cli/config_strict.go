package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"redflag/internal/base/configfile"
)

// ApplyFile sets the flags of cmd from a YAML file alone, such as a policy. Unlike --config it refuses a key without a
// value, because nobody watches what the default then does.
func ApplyFile(cmd *cobra.Command, path string) error {
	file := map[string]yaml.Node{}
	if err := configfile.Read(path, &file); err != nil {
		return Usagef("%s: %w\n  next: write each key once, as in \"to: all\", with plain spaces and no tabs", path, err)
	}
	var errs []error
	for _, name := range slices.SortedFunc(maps.Keys(file), func(a, b string) int { return cmp.Or(file[a].Line-file[b].Line, cmp.Compare(a, b)) }) {
		entry, f := file[name], cmd.Flags().Lookup(name)
		var err error
		switch value := cmp.Or(entry.Alias, &entry); {
		case f == nil:
			err = fmt.Errorf("this key is not known%s", DidYouMean(name, "", flagNames(cmd)))
		case value.ShortTag() == "!!null" || value.Value == "" && len(value.Content) == 0:
			err = errors.New("the value is missing: write one, or remove the line")
		case value.Kind != yaml.ScalarNode && f.Value.Type() == "string":
			err = errors.New("expected one value, not a list")
		default:
			err = setFromFile(cmd, f, &entry)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %.80s: %s", path, entry.Line, name, err.Error()))
		}
	}
	if len(errs) > 0 {
		return Usagef("%w\n  next: %s --help lists the keys that this file can contain", errors.Join(errs...), cmd.Use)
	}
	return nil
}
