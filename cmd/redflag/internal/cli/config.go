package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v4"

	"redflag/internal/base/configfile"
)

// ApplyConfig sets the flags that are not on the command line, from the environment or
// else from the --config file.
func ApplyConfig(cmd *cobra.Command) error {
	if _, group := cmd.Annotations[IsGroup]; group { // a group only prints its help
		return nil
	}
	path, _ := cmd.Flags().GetString("config")
	path = cmp.Or(path, os.Getenv("REDFLAG_CONFIG"))
	file, err := readConfigFile(path)
	if err != nil {
		return usageError{err}
	}
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		entry, inFile := file[f.Name]
		delete(file, f.Name)
		switch env, inEnv := os.LookupEnv(envName(f.Name)); {
		case f.Changed || f.Name == "help":
		case inEnv:
			markConfigured(cmd, f)
			if err := setFlag(cmd, f, env); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", envName(f.Name), err))
			}
		case inFile:
			markConfigured(cmd, f)
			if err := setFromFile(cmd, f, &entry); err != nil {
				errs = append(errs, fmt.Errorf("%s:%d: %s: %w", path, entry.Line, f.Name, err))
			}
		}
	})
	for _, name := range slices.Sorted(maps.Keys(file)) {
		errs = append(errs, fmt.Errorf("%s: %q is not a flag of %s%s", path, name, cmd.CommandPath(), DidYouMean(name, "", flagNames(cmd))))
	}
	if err := errors.Join(errs...); err != nil {
		return usageError{err}
	}
	return nil
}

// configured is the annotation of the flags that ApplyConfig has set.
const configured = "configured"

func markConfigured(cmd *cobra.Command, f *pflag.Flag) {
	_ = cmd.Flags().SetAnnotation(f.Name, configured, []string{"true"}) // the flag exists
}

// OnCommandLine reports whether the value of a flag comes from the command line, and not from the environment or a file.
func OnCommandLine(cmd *cobra.Command, name string) bool {
	return cmd.Flags().Changed(name) && cmd.Flags().Lookup(name).Annotations[configured] == nil
}

// Configured returns the text of one flag from the environment or else from the --config file at path, or "".
// It ignores all other keys, and leaves the errors to ApplyConfig.
func Configured(path, flag string) string {
	if value, ok := os.LookupEnv(envName(flag)); ok {
		return value
	}
	path = cmp.Or(path, os.Getenv("REDFLAG_CONFIG"))
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return ""
	}
	file, _ := readConfigFile(path)
	entry, value := file[flag], ""
	_ = entry.Decode(&value)
	return value
}

func envName(flag string) string {
	return "REDFLAG_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// setFlag sets a flag to the given values. Its error does not name the flag.
func setFlag(cmd *cobra.Command, f *pflag.Flag, values ...string) error {
	for _, v := range values {
		if err := cmd.Flags().Set(f.Name, v); err != nil {
			return cmp.Or(errors.Unwrap(err), err)
		}
	}
	return nil
}

// readConfigFile returns the entries of a YAML mapping, or none if path is empty.
func readConfigFile(path string) (map[string]yaml.Node, error) {
	file := map[string]yaml.Node{}
	if path == "" {
		return file, nil
	}
	err := configfile.Read(path, &file)
	if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
		return nil, fmt.Errorf("cannot read config: %w\n  next: check the path in --config or REDFLAG_CONFIG", err)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read config %s: %w\n  next: write each flag once, as in \"region: eu-west\", with plain spaces and no tabs", path, err)
	}
	return file, nil
}

// setFromFile gives a flag the text of an entry: 1.10 is a version, not the number 1.1. Lists and
// mappings become repeated values ("key=value" for a mapping).
func setFromFile(cmd *cobra.Command, f *pflag.Flag, entry *yaml.Node) error {
	entry = cmp.Or(entry.Alias, entry)
	if entry.Kind == yaml.ScalarNode {
		return setFromScalar(cmd, f, entry)
	}
	var list []string
	var pairs map[string]string
	if entry.Decode(&pairs) != nil && (entry.Decode(&list) != nil || len(list) != len(entry.Content)) {
		return errors.New("expected a value, a list of values, or lines of KEY: VALUE")
	}
	for key, value := range pairs {
		pair := key + "=" + value
		if f.Value.Type() == "stringToString" && strings.ContainsAny(value, `="`) {
			// pflag reads a text with several = as a row of CSV, and strips the quotes from the ends of any other.
			pair = `"` + strings.ReplaceAll(pair, `"`, `""`) + `"`
			pair += "," + pair
		}
		list = append(list, pair)
	}
	if len(list) > 1 && slices.Contains([]string{"int", "bool", "duration"}, f.Value.Type()) {
		return errors.New("expected one value, not a list")
	}
	return setFlag(cmd, f, list...)
}

func setFromScalar(cmd *cobra.Command, f *pflag.Flag, entry *yaml.Node) error {
	var value any
	if err := entry.Decode(&value); err != nil {
		return err
	}
	switch converted := fmt.Sprint(value); {
	case value == nil && f.Value.Type() == "string":
		return nil
	case value == nil: // an empty list of machines or windows must not mean all of them
		return errors.New("the value is missing: write one, or remove the line")
	case f.Value.Type() == "int" && plainFloat.MatchString(entry.Value):
		return setFlag(cmd, f, converted)
	case converted != entry.Value && (f.Name == "id" || f.Name == "region"):
		// Existing members enrolled under the converted name, and would not start under a different name.
		PrintWarning(cmd, fmt.Sprintf("the %s %s in the config file has no quotes, so it is read as %s; write \"%[3]s\" if this machine has already joined the cluster, and otherwise \"%[2]s\"", f.Name, entry.Value, converted))
		return setFlag(cmd, f, converted)
	}
	return setFlag(cmd, f, entry.Value)
}

// plainFloat matches numbers such as 1e3 and 2.0, which have one reading. 1.000 is a thousand in many countries.
var plainFloat = regexp.MustCompile(`^[-+]?\d+(\.0{0,2}|(\.\d*)?[eE][-+]?\d+)$`)
