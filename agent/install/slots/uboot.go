package slots

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"redflag/agent/host/process"
)

// trialVariables make U-Boot count the boot attempts of a new slot, and fall back after too many. They
// are 0 for a confirmed slot.
var trialVariables = []string{"bootcount", "upgrade_available", "ustate"}

func readEnv(ctx context.Context) (map[string]string, error) {
	text, err := process.Ask(ctx, process.Question{Argv: []string{"fw_printenv"}})
	if err != nil {
		return nil, fmt.Errorf("read U-Boot's environment (see /etc/fw_env.config): %w", err)
	}
	return parseVariables(text), nil
}

// setEnv sets a variable, or deletes it if value is empty. The two implementations of
// fw_setenv have no common way to set several variables at once.
func setEnv(ctx context.Context, name, value string) error {
	argv := []string{"fw_setenv", "--", name}
	if value != "" {
		argv = append(argv, value)
	}
	_, err := process.Ask(ctx, process.Question{Argv: argv})
	return err
}

// changedVariables returns the names of the variables that differ between two U-Boot environments. The
// trialVariables come last, so that the bootloader can still fall back if the power fails while the others are
// restored.
func changedVariables(before, after map[string]string) []string {
	all := maps.Clone(after)
	maps.Copy(all, before)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return before[name] == after[name] })
	slices.SortStableFunc(names, func(a, b string) int { return slices.Index(trialVariables, a) - slices.Index(trialVariables, b) })
	return names
}
