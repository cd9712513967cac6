package rollouts

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/wire/failures"
)

func newCommandsCommand() *cobra.Command {
	var f commandFilter
	cmd := &cobra.Command{
		Use:   "commands [ID]",
		Short: "Show the jobs of single machines with their logs, or retry them",
		Long: `Show the jobs of single machines with their logs, or retry them.

A command is the job of one machine in a rollout. The list begins with those of
the newest rollout, and ends with the archived ones.`,
		Example: `  redflag commands --rollout r-01K9 --failed
  redflag commands --agent kiosk-17 --since 7d --csv
  redflag commands show r-01K9:kiosk-17
  redflag commands retry r-01K9:kiosk-17`,
		Args: cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return showCommand(cmd, args[0])
			}
			return f.list(cmd)
		},
	}
	f.add(cmd)
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.AddCommand(newCommandsShow(), newCommandsRetry(), newCommandsCancel())
	return cmd
}

// commandFilter has the flags that filter a listing.
type commandFilter struct {
	rollout, agent, artifact, correlation, state, class, since, until string
	failed                                                            bool
	limit                                                             int
}

func (f *commandFilter) add(cmd *cobra.Command) {
	cli.AddCSVFlag(cmd)
	fs := cmd.Flags()
	fs.StringVar(&f.rollout, "rollout", "", "only commands of this rollout")
	fs.StringVar(&f.agent, "agent", "", "only commands of this agent")
	fs.StringVar(&f.artifact, "artifact", "", "only commands about this artifact")
	fs.StringVar(&f.correlation, "correlation", "", "only commands with this correlation id")
	fs.StringVar(&f.state, "state", "", "only commands in this state")
	fs.BoolVar(&f.failed, "failed", false, "only commands in the state failed, rolled_back or timed_out that have not been retried")
	fs.StringVar(&f.class, "class", "", "only commands that failed with this error class, such as health or disk")
	fs.StringVar(&f.since, "since", "", "only commands created since this time: 2026-03-01T12:00:00Z, or 24h for 24 hours ago")
	fs.StringVar(&f.until, "until", "", "only commands created before this time, in the same format as --since")
	fs.IntVar(&f.limit, "limit", 0, "maximum number of commands; 0 for all")
}

func (f *commandFilter) query() (url.Values, error) {
	q := url.Values{}
	since, err := cli.ParseMoment(f.since)
	if err != nil {
		return nil, err
	}
	until, err := cli.ParseMoment(f.until)
	if err != nil {
		return nil, err
	}
	for k, v := range map[string]string{
		"rollout": f.rollout, "agent": f.agent, "artifact": f.artifact, "correlation": f.correlation,
		"state": f.state, "class": f.class, "since": since, "until": until,
	} {
		if v != "" {
			q.Set(k, v)
		}
	}
	if f.state == cli.StateText(api.StateLeased) {
		q.Set("state", string(api.StateLeased))
	}
	if f.failed {
		q.Set("failed", "true")
	}
	return q, nil
}

func (f *commandFilter) list(cmd *cobra.Command) error {
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	query, err := f.query()
	if err != nil {
		return err
	}
	commands, err := api.List[api.Command](cmd.Context(), client, "/v1/commands", query, f.limit)
	if err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), commands)
	}
	if cli.WantsCSV(cmd) {
		return cli.PrintCSV(cmd.OutOrStdout(), commands, commandCSV)
	}
	var notes cli.Footnotes
	rows := make([][]string, 0, len(commands))
	for _, c := range commands {
		rows = append(rows, commandRow(c, &notes))
	}
	none := "No commands match. A rollout creates commands: redflag rollout create"
	if f.failed {
		none = "No failed commands match. To see all: redflag commands"
	}
	err = cli.PrintTable(cmd.OutOrStdout(), none, commandColumns, rows)
	notes.Print(cmd.OutOrStdout())
	return err
}

func newCommandsShow() *cobra.Command {
	return &cobra.Command{
		Use:     "show ID",
		Short:   "Show a command with its timeline and execution log",
		Example: "  redflag commands show r-01K9:kiosk-17",
		Args:    cli.ExactArgs("ID"),
		RunE:    func(cmd *cobra.Command, args []string) error { return showCommand(cmd, args[0]) },
	}
}

func newCommandsRetry() *cobra.Command {
	var req api.RetryRequest
	cmd := &cobra.Command{
		Use:   "retry ID",
		Short: "Retry a command that failed, timed out or was cancelled",
		Long: `Retry a command that failed, timed out or was cancelled.

The retry is a new rollout to the same agent, with the same kind, version, windows,
gates and deadlines. Its command has the first one's ID in retry_of.`,
		Example: "  redflag commands retry r-01K9:kiosk-17",
		Args:    cli.ExactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.ID == "" {
				req.ID = "r-" + ulid.Make().String()
			}
			var r api.Rollout
			path := "/v1/commands/" + url.PathEscape(args[0]) + "/retry"
			if err := cli.Do(cmd, http.MethodPost, path, req, &r); err != nil {
				return err
			}
			return Print(cmd, r)
		},
	}
	cmd.Flags().StringVar(&req.ID, "rollout-id", "", rolloutIDHelp)
	cmd.Flags().BoolVar(&req.Anyway, "anyway", false, anywayHelp)
	return cmd
}

func newCommandsCancel() *cobra.Command {
	return &cobra.Command{
		Use:   "cancel ID",
		Short: "Cancel a command",
		Long: `Cancel a command.

A command that no agent has received yet is cancelled at once. Otherwise its agent gets
the request with its next poll. It stops, or, if the install can no longer be
interrupted, finishes it and reports why.`,
		Example: "  redflag commands cancel r-01K9:kiosk-17",
		Args:    cli.ExactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/commands/" + url.PathEscape(args[0]) + "/cancel"
			return cli.Send(cmd, http.MethodPost, path, nil, func(c api.Command) error {
				if c.State.Terminal() {
					fmt.Fprintf(cmd.OutOrStdout(), "%s is %s\n", c.ID, c.State)
					return nil
				}
				fmt.Fprintf(cmd.OutOrStdout(), "%s is %s; its agent will get the request to stop when it next contacts a node\n  next: redflag commands show %s\n", c.ID, cli.StateText(c.State), c.ID)
				return nil
			})
		},
	}
}

func showCommand(cmd *cobra.Command, id string) error {
	return cli.Show(cmd, "/v1/commands/"+url.PathEscape(id), func(c api.CommandDetail) error {
		printCommand(cmd, c)
		return nil
	})
}

func printCommand(cmd *cobra.Command, c api.CommandDetail) {
	out := cmd.OutOrStdout()
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(out, "%-13s %s\n", name, cli.Plain(value))
		}
	}
	fmt.Fprintf(out, "%s  %s %s %s\n", c.ID, c.Kind, c.Artifact, c.Version)
	line("state", cli.StateText(c.State))
	line("replaced by", c.ReplacedBy)
	line("phase", string(c.Phase))
	line("waiting", waitText(c.Command))
	line("agent", c.AgentID+" in "+c.Region)
	line("retry of", c.RetryOf)
	line("correlation", c.CorrelationID)
	if c.Failure != nil {
		line("failure", c.Failure.String())
	}
	if c.Late != nil {
		line("late result", lateText(c.Late)+", at "+cli.Stamp(c.Late.At))
	}
	line("not cancelled", c.CancelRefused)
	if !c.Deadline.IsZero() && !c.State.Terminal() {
		line("deadline", cli.Stamp(c.Deadline))
	}
	for _, e := range c.Timeline {
		fmt.Fprintf(out, "  %s  %s\n", cli.FineStamp(e.At), cli.Plain(cli.StateText(api.State(e.What))))
	}
	printLog(cmd, c.Log)
	if c.Log != nil && c.Kind != api.KindRehearsePatches {
		printPatchResult(out, c.Log.Patches)
	}
	if c.State.Failed() && (c.Late == nil || c.Late.State.Failed()) {
		fmt.Fprintf(out, "  next: %s\n", afterFailure(cmd, &c.Command))
	}
}

// afterFailure returns the next step for a failed command. A version that has failed a check would fail it again.
func afterFailure(cmd *cobra.Command, c *api.Command) string {
	switch {
	case !failures.FailsCheck(c):
		return "redflag commands retry " + c.ID
	case c.State == api.StateRolledBack:
		return "fix the cause that the failure shows, in the update or on the machine, which has undone the update by itself"
	case hasNoRollback(cmd, c.RolloutID):
		return "this version has no rollback, so repair the machine, or roll out a corrected version"
	}
	return "if the machine still has this version, undo it on all machines: redflag rollout rollback " + c.RolloutID
}

// hasNoRollback reports whether a rollout is known to have no way back.
func hasNoRollback(cmd *cobra.Command, id string) bool {
	client, err := cli.Connect(cmd)
	if err != nil {
		return false
	}
	r, err := getRollout(cmd.Context(), client, id)
	return err == nil && r.NoRollback
}

func lateText(l *api.LateResult) string {
	if l.Failure == nil {
		return string(l.State)
	}
	return string(l.State) + " (" + l.Failure.String() + ")"
}

func printLog(cmd *cobra.Command, l *api.ExecutionLog) {
	if l == nil {
		return
	}
	out := cmd.OutOrStdout()
	for _, s := range l.Steps {
		fmt.Fprintf(out, "  step %-12s %s\n", cli.Plain(s.Name), cli.Span(time.Duration(s.Millis)*time.Millisecond))
	}
	if l.ExitCode != nil {
		fmt.Fprintf(out, "  exit code %s\n", strconv.Itoa(*l.ExitCode))
	}
	if len(l.EndedServices) > 0 {
		fmt.Fprintf(out, "  ended by the reboot, because not enabled: %s\n", cli.Plain(strings.Join(l.EndedServices, ", ")))
	}
	for _, stream := range []struct{ name, text string }{{"stdout", l.Stdout}, {"stderr", l.Stderr}} {
		if stream.text != "" {
			fmt.Fprintf(out, "  %s:\n", stream.name)
			for l := range strings.Lines(stream.text) {
				fmt.Fprintln(out, cli.Plain(strings.ReplaceAll(strings.TrimSuffix(l, "\n"), "\t", "    ")))
			}
		}
	}
}
