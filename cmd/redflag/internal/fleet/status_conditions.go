package fleet

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
)

const (
	// namedMachines is the number of machines that a problem names.
	namedMachines = 3
	// verdictTimeout keeps a node that does not answer from holding up a command that has shown its result.
	verdictTimeout = 5 * time.Second
)

// addConditions adds a problem for each condition that needs a person, unless events tell of all its machines.
func (s *fleetStatus) addConditions() {
	for _, g := range s.Machines.Conditions {
		if !g.Code.NeedsPerson() || g.WithoutEvent == 0 || len(g.Examples) == 0 {
			continue
		}
		var names []string
		for _, m := range g.Examples[:min(len(g.Examples), g.WithoutEvent)] {
			names = append(names, m.Agent)
		}
		first := g.Examples[0]
		if g.WithoutEvent == 1 {
			s.addProblem(first.Agent+": "+first.String(), first.Next)
			continue
		}
		summary := fmt.Sprintf("%s: %s; on %s, %s", text.Some(names, g.WithoutEvent, namedMachines), g.Code.Words(), first.Agent, first.Cause)
		s.addProblem(summary, "see each machine's next step: redflag agents --condition "+string(g.Code))
	}
}

// countConditions counts the machines by their conditions, except for some.
func (s *fleetStatus) countConditions(except ...api.ConditionCode) string {
	counts := map[api.ConditionCode]int{}
	for _, g := range s.Machines.Conditions {
		if !slices.Contains(except, g.Code) {
			counts[g.Code] = g.Agents
		}
	}
	return cli.ConditionCounts(counts)
}

// verdict answers "is all well?" for status, health and events.
func (s *fleetStatus) verdict() string {
	others := s.countConditions(api.ConditionUpToDate, api.ConditionRevoked)
	switch {
	case len(s.Problems) > 0:
		return cli.Verdict(s.Problems)
	case others != "":
		return "Nothing needs attention, but not every machine is up to date (" + others + ")."
	}
	return cli.Verdict(nil)
}

// printVerdict ends a command that shows only a part of the status with the verdict on all of it. nodes has their
// health if the command has read it.
func printVerdict(cmd *cobra.Command, client *api.Client, nodes []api.Health) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), verdictTimeout)
	defer cancel()
	s, err := readStatus(ctx, client, nodes)
	switch {
	case err != nil:
		return cli.Printf(cmd, "Whether all is well is not known: %s\n", cli.Plain(err))
	case len(s.Problems) > 0:
		return cli.Printf(cmd, "%s See redflag status.\n", s.verdict())
	}
	return cli.Printf(cmd, "%s\n", cli.Plain(s.verdict()))
}
