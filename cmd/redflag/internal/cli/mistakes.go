package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/internal/base/text"
)

// WithNextStep adds a next step to a usage, not-found or conflict error that does not have one yet.
func WithNextStep(cmd *cobra.Command, err error) error {
	code, next := ExitCode(err), cmd.CommandPath()+" --help"
	switch objects := ArgumentsOf[PathOf(cmd)]; {
	case code != ExitUsage && code != ExitNotFound && code != ExitConflict:
		return err
	case code != ExitUsage && len(objects) > 0 && cmd.Name() != "create": // the argument of create is not the new object
		next = fmt.Sprintf("list the %s: redflag %s", objects[0].plural, cmp.Or(objects[0].listing, objects[0].plural))
	}
	e, ok := errors.AsType[*api.Error](err)
	_, _, hasNext := text.CutNextStep(err.Error())
	switch {
	case ok && e.Hint != "", hasNext:
		return err
	case !ok:
		return fmt.Errorf("%w\n  next: %s", err, next)
	}
	hinted := e.WithHint("%s", next)
	hinted.Message = err.Error() // with the text that is wrapped around e
	if code == ExitUsage {
		return usageError{hinted}
	}
	return hinted
}

// otherWords maps words that other tools or other commands use to the commands and flags that the user
// may mean.
var otherWords = map[string][]string{
	"get": {"show", "explain"}, "describe": {"show"}, "status": {"show"}, "ls": {"list"},
	"add": {"create"}, "new": {"create"}, "start": {"create"}, "stop": {"abort", "cancel"},
	"delete": {"remove", "revoke", "unset"}, "rm": {"remove", "revoke", "unset"}, "remove": {"revoke", "unset"},
	"region": {"select", "to"}, "label": {"select", "to"}, "agent": {"select", "to"}, "select": {"to"}, "to": {"select", "until"},
	"since": {"from"}, "from": {"since"}, "until": {"to"}, "watch": {"follow"}, "follow": {"watch"}, "f": {"follow"},
	"o": {"out", "json"}, "output": {"out", "json"}, "format": {"json"}, "y": {"yes"}, "n": {"limit"},
}

// DidYouMean returns ": did you mean NAME?" with the known names that the user may have meant by typed, or "".
// It puts prefix before each name.
func DidYouMean(typed, prefix string, known []string) string {
	bare := strings.NewReplacer("-", "", "_", "", ".", "", " ", "").Replace
	typed = strings.ToLower(typed)
	meant := slices.DeleteFunc(slices.Clone(known), func(name string) bool {
		_, last, _ := strings.Cut(name, ".")
		return bare(name) != bare(typed) && (last == "" || bare(last) != bare(typed)) && !slices.Contains(otherWords[typed], name)
	})
	names := cmp.Or(strings.Join(meant, " or "+prefix), text.Similar(typed, known))
	if names == "" {
		return ""
	}
	return ": did you mean " + prefix + names + "?"
}

// unknownCommand returns the error for a word that is not a subcommand of cmd.
func unknownCommand(cmd *cobra.Command, word string) error {
	var known []string
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			known = append(known, sub.Name())
		}
	}
	next := "use " + strings.Join(known, ", ") + " or --help"
	_, group := cmd.Annotations[IsGroup]
	switch {
	case PathOf(cmd) == "agent" || PathOf(cmd) == "node":
		next += fmt.Sprintf("; to manage the %ss of the whole cluster, use redflag %[1]ss", cmd.Name())
	case !group:
		next += "; " + cmd.CommandPath() + " also works without a subcommand"
	}
	meant := DidYouMean(word, "", known)
	if word == "status" && (meant == "" || cmd.Name() == "patches") {
		meant = ": did you mean redflag status?"
	}
	return Usagef("unknown command %.40q for %q%s\n  next: %s", word, cmd.CommandPath(), meant, next)
}

// FlagError explains why the flags of a command line cannot be read.
func FlagError(cmd *cobra.Command, err error) error {
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return Usagef("--%s: %w", e.GetFlag().Name, e.Unwrap())
	}
	e, ok := errors.AsType[*pflag.NotExistError](err)
	if !ok {
		return usageError{err}
	}
	if args := cmd.Flags().Args(); cmd.HasAvailableSubCommands() && cmd.ValidateArgs(args) != nil && len(args) > 0 {
		return unknownCommand(cmd, args[0]) // the flag may be right for the command that was meant
	}
	if instead, ok := removedFlags[PathOf(cmd)+" --"+e.GetSpecifiedName()]; ok {
		return Usagef("%w\n  next: %s", err, instead)
	}
	return Usagef("%w%s", err, DidYouMean(cmp.Or(e.GetSpecifiedShortnames(), e.GetSpecifiedName()), "--", flagNames(cmd)))
}

// removedFlags says what to use instead of the flags that an earlier manual shows.
var removedFlags = map[string]string{
	"rollout create --rollback": "use redflag rollout rollback ID --to MACHINES; redflag rollout list shows the ID of the bad version's rollout",
}

func flagNames(cmd *cobra.Command) (names []string) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	return names
}

// PrintWarning warns that a value may not mean what its author thinks. It prints nothing for an empty warning.
func PrintWarning(cmd *cobra.Command, warning string) {
	if warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), text.WarningPrefix+Plain(warning))
	}
}

// Warn is PrintWarning with a next step, which may be empty.
func Warn(cmd *cobra.Command, text, next string) {
	PrintWarning(cmd, text)
	if next != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "  next: "+Plain(next))
	}
}
