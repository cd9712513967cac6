package fleet

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/backoff"
	"redflag/internal/notify"
	"redflag/internal/notify/incidents"
)

const eventsLong = `Show what needs attention: rollouts that have halted or failed, agents that are silent, broken or
cloned, overdue security updates, lost nodes, and certificates that expire soon.

Without flags this lists the events that are not resolved, the most urgent first. An event is
resolved automatically when its cause has gone. One event stands for all agents of a region or a
rollout that have the same problem; "events show" names them and says what to do.

redflag notify sends events by mail, to Alertmanager or to a command.`

func newEventsCommand() *cobra.Command {
	var severity api.Severity
	var state, since string
	var all, follow bool
	cmd := &cobra.Command{
		Use:     "events [ID]",
		Short:   "List and acknowledge alerts, and see what has happened",
		Long:    eventsLong,
		Example: "  redflag events\n  redflag events --since 24h\n  redflag events --follow --severity warning",
		Args:    cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return showEvent(cmd, args)
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			q := url.Values{"severity": {string(severity)}, "state": {state}}
			if since != "" {
				at, err := cli.ParseMoment(since)
				if err != nil {
					return err
				}
				q.Set("since", at)
			} else if !all && state == "" {
				q.Set("state", string(api.EventUnresolved))
			}
			if follow {
				return followEvents(cmd, client, q, api.EventState(state))
			}
			return listEvents(cmd, client, q)
		},
	}
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "also show resolved events, the newest first")
	f.StringVar(&since, "since", "", "only events that have changed since this time, including resolved ones; 24h means 24 hours ago")
	f.StringVar(&state, "state", "", "only events that are open, acknowledged or resolved")
	f.BoolVarP(&follow, "follow", "f", false, "keep printing events as they open and are resolved, one on each line")
	AddSeverityFlag(cmd, &severity)
	cli.AddClientFlags(cmd)
	cli.AddJSONFlag(cli.WithLimit(cmd))
	cmd.AddCommand(newEventsShow(), newEventsAck(), newEventsResolve())
	return cmd
}

// AddSeverityFlag adds --severity.
func AddSeverityFlag(cmd *cobra.Command, into *api.Severity) {
	*into = api.SeverityInfo
	cmd.Flags().Var((*lowerCase)(into), "severity", "lowest severity: info, warning or critical")
}

// lowerCase is the value of a flag that takes a word in any case.
type lowerCase string

func (w *lowerCase) String() string { return string(*w) }
func (*lowerCase) Type() string     { return "string" }

func (w *lowerCase) Set(text string) error {
	*w = lowerCase(strings.ToLower(text))
	return nil
}

func listEvents(cmd *cobra.Command, client *api.Client, q url.Values) error {
	events, err := api.List[api.FleetEvent](cmd.Context(), client, "/v1/events", q, 0)
	if err != nil {
		return err
	}
	empty := "No events match."
	showsAllUnresolved := q.Get("state") == string(api.EventUnresolved) && q.Get("severity") == string(api.SeverityInfo)
	if showsAllUnresolved {
		empty = "No event is unresolved; --since 24h shows what has happened."
	}
	if q.Get("state") == string(api.EventUnresolved) {
		slices.SortStableFunc(events, incidents.Compare)
	}
	if events = cli.FirstOf(cmd, events); cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), events)
	}
	var rows [][]string
	for _, e := range events {
		rows = append(rows, []string{strconv.FormatUint(e.ID, 10), string(e.Severity), string(e.State), cli.Ago(e.OpenedAt), e.Summary})
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), empty, []string{"ID", "SEVERITY", "STATE", "OPENED", "EVENT"}, rows); err != nil {
		return err
	}
	if showsAllUnresolved {
		if err := printVerdict(cmd, client, nil); err != nil {
			return err
		}
	}
	if len(events) > 0 && events[0].State == api.EventOpen {
		fmt.Fprintf(cmd.ErrOrStderr(), "  next: redflag events show %d\n", events[0].ID)
	}
	return nil
}

// followEvents prints the events that match q, and then all new events in the given state. It survives
// the loss of a node.
func followEvents(cmd *cobra.Command, client *api.Client, q url.Values, state api.EventState) error {
	ctx, severity := cmd.Context(), api.Severity(q.Get("severity"))
	start, err := notify.Read(ctx, client, 0, api.EventOpen, severity)
	if err != nil {
		return err
	}
	earlier, err := api.List[api.FleetEvent](ctx, client, "/v1/events", q, cli.LimitOf(cmd))
	if err != nil {
		return err
	}
	slices.Reverse(earlier)
	seq, failing := start.Seq, false
	for events := slices.DeleteFunc(earlier, func(e api.FleetEvent) bool { return e.Seq > seq }); ; {
		for _, e := range events {
			seq = max(seq, e.Seq)
			if err := printEventLine(cmd, &e); err != nil {
				return err
			}
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil
		}
		news, err := notify.Read(ctx, client, seq, state, severity)
		if err != nil && cli.ExitCode(err) != cli.ExitNoAnswer {
			return err
		}
		if err != nil && !failing && ctx.Err() == nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: cannot read new events, trying again:", cli.Plain(err))
		}
		events, failing = news.Items, err != nil
	}
}

func printEventLine(cmd *cobra.Command, e *api.FleetEvent) error {
	if cli.WantsJSON(cmd) {
		return cli.PrintJSONLine(cmd.OutOrStdout(), e)
	}
	return cli.Printf(cmd, "%s  %d  %s\n", cli.Stamp(e.ChangedAt), e.ID, cli.Plain(e.Title()))
}
