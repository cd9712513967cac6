package fleet

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/notify/incidents"
)

func newEventsShow() *cobra.Command {
	cmd := &cobra.Command{
		Use: "show ID", Short: "Show an event with its agents, and what to do", Example: "  redflag events show 1",
		Args: cli.ExactArgs("ID"), RunE: showEvent,
	}
	cli.AddJSONFlag(cmd)
	return cmd
}

func showEvent(cmd *cobra.Command, args []string) error {
	e, err := requestEvent(cmd, http.MethodGet, url.PathEscape(args[0]))
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), e)
	}
	var b strings.Builder
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%-14s%s\n", name, cli.Plain(value))
		}
	}
	line(fmt.Sprintf("event %d", e.ID), e.Summary)
	line("state", fmt.Sprintf("%s, %s (%s)", e.State, e.Severity, e.Kind))
	line("opened", cli.Stamp(e.OpenedAt))
	line("acknowledged", doneBy(e.AcknowledgedAt, e.AcknowledgedBy))
	line("resolved", doneBy(e.ResolvedAt, e.ResolvedBy))
	line("agents", strings.Join(e.Agents, " "))
	for _, machine := range (incidents.Incident{e}).Machines() {
		line("now", machine)
	}
	line("next", e.Advice)
	if e.Rollout != "" {
		line("details", "redflag rollout show "+e.Rollout)
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), b.String())
	return err
}

// longestHeadline leaves room for the IDs in a line of status.
const longestHeadline = 260 // bytes

// problemOf returns the one line that status has for an incident. It ends with the IDs of all its events.
func problemOf(incident incidents.Incident) cli.Problem {
	var ids []string
	for _, e := range incident {
		ids = append(ids, strconv.FormatUint(e.ID, 10))
	}
	events := "event "
	if len(ids) > 1 {
		events = "events "
	}
	return cli.Problem{
		Summary: incident.Headline(longestHeadline) + " [" + events + strings.Join(ids, ", ") + "]",
		Advice:  cmp.Or(incident[0].Advice, "redflag events show "+ids[0]),
	}
}

func doneBy(at time.Time, by string) string {
	switch {
	case at.IsZero():
		return ""
	case by == "":
		return cli.Stamp(at)
	}
	return cli.Stamp(at) + " by " + by
}

func newEventsAck() *cobra.Command {
	return eventAction("acknowledge", &cobra.Command{
		Use: "ack ID…", Short: "Acknowledge events",
		Long: `Acknowledge events.

redflag health no longer warns about the agents and the failed rollout of an acknowledged event.
redflag notify no longer repeats it. The event reopens as soon as it affects another agent.`,
		Example: "  redflag events ack 1",
	})
}

func newEventsResolve() *cobra.Command {
	return eventAction("resolve", &cobra.Command{
		Use: "resolve ID…", Short: "Close the event of a restore, a removed policy or notifier, or a rollout that you will not repeat",
		Example: "  redflag events resolve 1",
	})
}

// eventAction completes a command that changes the events that its arguments name.
func eventAction(action string, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cli.AtLeastOneArg
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		for _, id := range ids {
			e, err := requestEvent(cmd, http.MethodPost, url.PathEscape(id)+"/"+action)
			if err == nil && cli.WantsJSON(cmd) {
				err = cli.PrintJSONLine(cmd.OutOrStdout(), e)
			} else if err == nil {
				_, err = fmt.Fprintf(cmd.OutOrStdout(), "event %d is %s: %s\n", e.ID, cli.Plain(e.State), cli.Plain(e.Summary))
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	cli.AddJSONFlag(cmd)
	return cmd
}

func requestEvent(cmd *cobra.Command, method, path string) (e api.FleetEvent, err error) {
	client, err := cli.Connect(cmd)
	if err == nil {
		err = client.Do(api.WithCorrelation(cmd.Context(), ""), method, "/v1/events/"+path, nil, &e)
	}
	return e, err
}
