package rollouts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/text"
	"redflag/internal/wire/waits"
)

// Descriptions of flags that several commands have.
const (
	watchHelp     = "show progress until every agent that is online has finished"
	rolloutIDHelp = "ID of the new rollout; repeating a request with the same ID has no effect (default: a new ID)"
	anywayHelp    = "retry although the rollout is paused, halted or aborted, or its version was rolled back"
)

func newRolloutCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rollout",
		Short:   "Install a version in waves; watch, pause or roll back a rollout",
		Example: "  redflag rollout create app --version 1.4.0 --to region:eu-west --watch",
	}
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.AddCommand(newRolloutCreate(), newRolloutShow(), newRolloutList())
	cmd.AddCommand(newRolloutSteer()...)
	return cmd
}

func newRolloutCreate() *cobra.Command {
	req := api.CreateRolloutRequest{}
	var to []string
	var watch, yes, dry bool
	var plan planFlags
	kind := string(api.KindInstall)
	cmd := &cobra.Command{
		Use:   "create [ARTIFACT]",
		Short: "Install a version or a patch set on the selected machines",
		Long: `Install a version or a patch set on the selected machines.

ARTIFACT is software that you have published, or the name of an approved patch set.

By default the machines with the label ring=canary go first, or else one machine. From 50
machines on, a tenth follows, and then the rest. Each machine is watched after its change,
and undoes a change that harms it. The rollout halts if a canary fails, or more than 10 %
of a later wave. At most half of a site changes at a time.

To reboot machines, update their agents or run a script, see redflag agents --help.`,
		Example: `  redflag rollout create app --version 1.4.0 --to all --watch
  redflag rollout create app --version 1.4.0 --to all --dry-run
  redflag rollout create app --version 1.4.0 --to region:eu-west --to label:role=kiosk
  redflag rollout create app --version 1.4.0 --to all --wave 5 --wave 25% --success-threshold 95 \
      --window "mon-fri 22:00-04:00 Europe/Berlin" --gate disk=2GiB,power
  redflag rollout create 2026-12 --to all --wave label:ring=canary --wave 25% --soak 24h --window "sat 02:00-05:00 Europe/Berlin"
  redflag rollout create app --version 1.4.0 --to label:role=till --fetch-ahead --window "sun 02:00-05:00" --per-site 1`,
		Args: cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if req.Selector, err = selectTo(to); err != nil {
				return err
			}
			req.Kind = api.Kind(kind)
			if len(args) == 1 {
				req.Artifact = args[0]
			} else if req.Kind.NeedsArtifact() {
				return cli.Usagef("missing argument: ARTIFACT, the name of the software or patch set to roll out\n  next: redflag artifacts lists the published names")
			}
			if req.Plan, err = plan.plan(); err != nil {
				return err
			}
			req.Plan.NoTurns = req.Plan.NoTurns && req.Kind == api.KindRollback // nothing else inherits turns
			if req.ID == "" {
				req.ID = "r-" + ulid.Make().String()
			}
			if err := completeVersion(cmd, &req); err != nil {
				return err
			}
			if dry {
				return dryRun(cmd, req, to)
			}
			if err := confirmReboot(cmd, req, to, yes); err != nil {
				return err
			}
			return startRollout(cmd, req, watch)
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&to, "to", nil, cli.ToHelp)
	f.StringVar(&req.Version, "version", "", "version to install")
	f.StringVar(&kind, "kind", kind, "kind of command: install, scan (for a scan with waves, a window or a reason) or collect_specs")
	f.BoolVar(&req.AllowUnknownKind, "allow-unknown-kind", false, "allow a kind that this version does not know, for newer agents")
	f.BoolVar(&watch, "watch", false, watchHelp)
	f.BoolVar(&dry, "dry-run", false, "create nothing, but show each site's estimated download and its duration, whether it fits into the monthly data cap, and any warnings")
	f.BoolVar(&yes, "yes", false, yesRebootHelp)
	f.StringVar(&req.Reason, "reason", "", "reason for the audit log and the report, such as the number of a change request")
	plan.add(cmd)
	f.StringVar(&req.ID, "rollout-id", "", rolloutIDHelp)
	return cmd
}

// selectTo parses the values of --to.
func selectTo(to []string) (api.Selector, error) {
	if len(to) == 0 {
		return api.Selector{}, cli.WrongUsage(errors.New("missing --to\n  next: select the machines with --to all, --to region:NAME, --to label:KEY=VALUE or --to agent:ID"))
	}
	return api.ParseSelector(to...)
}

// startRollout creates a rollout and prints it. With watch it shows progress until the
// rollout has finished.
func startRollout(cmd *cobra.Command, req api.CreateRolloutRequest, watch bool) error {
	if err := req.Validate(); err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	ctx := api.WithCorrelation(cmd.Context(), "")
	r, err := client.CreateRollout(ctx, req)
	if err != nil {
		return explainUnpublished(cmd, req, err)
	}
	if !watch {
		return Print(cmd, r)
	}
	return watchRollout(cmd, client, r.ID)
}

func newRolloutShow() *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "show ID",
		Short:   "Show the state and progress of a rollout",
		Example: "  redflag rollout show r-01K9 --watch",
		Args:    cli.ExactArgs("ID"),
		RunE: cli.Connected(func(cmd *cobra.Command, client *api.Client, args []string) error {
			if watch {
				return watchRollout(cmd, client, args[0])
			}
			r, err := getRollout(cmd.Context(), client, args[0])
			if err != nil {
				return err
			}
			return Print(cmd, r)
		}),
	}
	cmd.Flags().BoolVar(&watch, "watch", false, watchHelp)
	return cmd
}

func newRolloutList() *cobra.Command {
	return cli.WithLimit(&cobra.Command{
		Use:     "list",
		Short:   "List rollouts, newest first",
		Example: "  redflag rollout list --json",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowPages(cmd, "/v1/rollouts", nil, func(rollouts []api.Rollout) error {
				var rows [][]string
				for _, r := range rollouts {
					rows = append(rows, rolloutRow(r))
				}
				return cli.PrintTable(cmd.OutOrStdout(), "No rollouts. Create one with: redflag rollout create", rolloutColumns, rows)
			})
		},
	})
}

func getRollout(ctx context.Context, client *api.Client, id string) (api.Rollout, error) {
	var r api.Rollout
	err := client.Do(ctx, http.MethodGet, "/v1/rollouts/"+url.PathEscape(id), nil, &r)
	return r, err
}

// Print shows a rollout, with what to do next.
func Print(cmd *cobra.Command, r api.Rollout) error {
	blocks := blocksOf(cmd, r)
	oldCode := oldCodeAfter(cmd, &r)
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), shownRollout{r, blocks, oldCode})
	}
	out := cmd.OutOrStdout()
	what := strings.TrimSpace(string(r.Kind) + " " + artifactText(r.Artifact, cmp.Or(r.Version, r.Undoes)))
	fmt.Fprintf(out, "%s  %s  to %s\n%s: %s\n", r.ID, what, r.Selector, r.Outcome(), countText(r))
	if r.Partial {
		fmt.Fprintln(out, "only the machines in your scope are shown; the rollout also includes machines that your account is not allowed to see")
	}
	if r.CreatedBecause != "" {
		fmt.Fprintf(out, "created because: %s\n", cli.Plain(r.CreatedBecause))
	}
	failures := printReasons(cmd, r)
	printReplaced(cmd, r)
	for _, c := range r.Concerns {
		fmt.Fprintf(out, "  %s\n", cli.Plain(c.Summary))
	}
	fmt.Fprintf(out, "correlation %s\n", r.CorrelationID)
	fmt.Fprintf(out, "from peers %s, from nodes %s\n", api.Bytes(r.Transfer.FromPeers), cli.FromNodes(r.Transfer))
	if r.Transfer.Saved > 0 {
		fmt.Fprintf(out, "deltas and compression saved %s\n", api.Bytes(r.Transfer.Saved))
	}
	if why := r.Transfer.NoDelta.String(); why != "" {
		fmt.Fprintf(out, "files fetched without a delta: %s\n", why)
	}
	printPlan(cmd, r)
	if len(r.StandIns) > 0 {
		fmt.Fprintf(out, "the canaries (the machines that are updated first) cannot test some of the updates, so these machines get them first and stand in for the canaries: %s\n", cli.Plain(strings.Join(r.StandIns, ", ")))
	}
	if r.Absent > 0 {
		fmt.Fprintf(out, "offline until the rollout ended, and not counted as failed: %s\n", cli.Counted(r.Absent, "machine"))
	}
	if r.Remaining != nil {
		fmt.Fprintln(out, remainingText(r))
	}
	if r.Waiting != "" && r.State == api.RolloutRunning { // the reason for a halt or pause is printed above
		fmt.Fprintf(out, "waiting for %s\n", cli.Plain(waitingText(&r)))
	}
	if r.State == api.RolloutDone && r.Offline > 0 {
		fmt.Fprintf(out, "offline, and to follow when back: %s\n", cli.Counted(r.Offline, "machine"))
	}
	if next := nextStep(r, failures); next != "" {
		fmt.Fprintf(out, "  next: %s\n", next)
	}
	if r.Counts[api.StateKeptBack] > 0 {
		fmt.Fprintf(out, "  what was kept back, and why: redflag commands --state kept_back --rollout %s\n", r.ID)
	}
	cli.PrintBlocks(cmd, blocks, cli.SomeVersions)
	if len(oldCode) > 0 {
		fmt.Fprintln(out, oldCodeText(oldCode))
	}
	return nil
}

// nextStep returns what an operator can do about a rollout, or "". failures has the classes of its errors.
func nextStep(r api.Rollout, failures []api.ErrorClass) string {
	failed := "redflag commands --failed --rollout " + r.ID
	stopped := r.State == api.RolloutHalted || r.State == api.RolloutPaused
	switch {
	case stopped && r.Partial:
		return "ask an operator who has access to all machines to resume or abort the rollout"
	case r.Cause == api.RolloutUnproved:
		return waits.UnprovedAdvice(r.ID)
	case r.State == api.RolloutHalted:
		return afterHalt(r)
	case r.Cause == api.RolloutWithOther:
		return "see why the other rollout halted, with redflag rollout list; if the version is to blame: redflag rollout abort " + r.ID + "; otherwise: redflag rollout resume " + r.ID
	case stopped && !canRollBack(r):
		return "redflag rollout resume " + r.ID + " to continue, or redflag rollout abort to end the rollout"
	case stopped:
		return "redflag rollout resume " + r.ID + " to continue, redflag rollout abort to end the rollout, or redflag rollout rollback to undo it"
	case r.State == api.RolloutDone && r.Wave < r.Waves && r.Counts[api.StateTimedOut] > 0:
		return "the rollout has expired before its last wave, so create a new rollout for the remaining machines"
	case r.Lost+r.Unwell > 0 && len(r.Concerns) > 0:
		return "redflag agents show " + r.Concerns[0].AgentID
	case r.Failures() > 0 && (r.State == api.RolloutCancelled || r.Reason != "" || slices.Equal(failures, []api.ErrorClass{api.ErrorDowngrade})):
		return failed
	case r.Failures() > 0:
		return failed + " shows the failures; fix their cause, then redflag rollout retry " + r.ID + " tries these machines again"
	case r.State == api.RolloutRunning:
		return "redflag rollout show " + r.ID + " --watch"
	}
	return ""
}

func canRollBack(r api.Rollout) bool {
	return !r.NoRollback && (r.Kind == api.KindInstall || r.Kind == api.KindUpdateAgent)
}

// afterHalt returns what to do about a halted rollout. Resume comes last, because it sends the change to further machines.
func afterHalt(r api.Rollout) string {
	look := "redflag commands --rollout " + r.ID
	switch {
	case r.Lost+r.Unwell > 0 && len(r.Concerns) > 0:
		look = "redflag agents show " + r.Concerns[0].AgentID
	case r.Failures() > 0:
		look = "redflag commands --failed --rollout " + r.ID
	case r.Wave == r.Waves && r.Artifact != "": // late machines have failed, in its follow-ups
		look = "redflag commands --failed --artifact " + r.Artifact
	}
	undo := "abort"
	if canRollBack(r) {
		undo = "rollback"
	}
	return fmt.Sprintf("see why: %s; then either run redflag rollout %s %s or, if the change is safe, continue with redflag rollout resume %[3]s", look, undo, r.ID)
}

// remainingText says which agents still have the version that a rollback undoes.
func remainingText(r api.Rollout) string {
	const most = 10
	version := artifactText(r.Artifact, r.Undoes)
	if r.Remaining.Agents == 0 && r.Artifact == api.PatchesArtifact {
		return "no agent has " + version + " as its most recent patch set any more"
	}
	if r.Remaining.Agents == 0 {
		return "no agent has " + version + " any more"
	}
	return fmt.Sprintf("%d still have %s: %s", r.Remaining.Agents, version, text.Some(r.Remaining.IDs, r.Remaining.Agents, most))
}

// artifactText renders "app 1.4.0", "app" or nothing.
func artifactText(name, version string) string { return strings.TrimSpace(name + " " + version) }

// someCommands returns the first commands of a rollout that a filter of /v1/commands selects. They
// only add detail to a state that is known, so an error is a warning.
func someCommands(cmd *cobra.Command, rolloutID, filter, value string) []api.Command {
	var commands []api.Command
	client, err := cli.Connect(cmd)
	if err == nil {
		commands, err = api.List[api.Command](cmd.Context(), client, "/v1/commands", url.Values{"rollout": {rolloutID}, filter: {value}}, cli.MaxCompletions)
	}
	if err != nil {
		cli.PrintWarning(cmd, fmt.Sprintf("this output is incomplete: could not fetch the reasons why commands failed or were cancelled (to try again, run redflag rollout show %s): %v", rolloutID, err))
	}
	return commands
}

// printReplaced names the newer versions for which commands were cancelled.
func printReplaced(cmd *cobra.Command, r api.Rollout) {
	if r.Counts[api.StateCancelled] == 0 {
		return
	}
	var versions []string
	for _, c := range someCommands(cmd, r.ID, "state", string(api.StateCancelled)) {
		if c.ReplacedBy != "" && !slices.Contains(versions, c.ReplacedBy) {
			versions = append(versions, c.ReplacedBy)
		}
	}
	if len(versions) > 0 {
		fmt.Fprintf(cmd.OutOrStdout(), "  replaced by %s\n", cli.Plain(strings.Join(versions, ", ")))
	}
}

// maxReasons is the number of different reasons to print for a failed rollout.
const maxReasons = 5

// printReasons says why agents failed, the most frequent class of errors first, and returns the classes.
func printReasons(cmd *cobra.Command, r api.Rollout) []api.ErrorClass {
	if r.Failures() == 0 {
		return nil
	}
	byClass := map[api.ErrorClass][]api.Command{}
	for _, c := range someCommands(cmd, r.ID, "failed", "true") {
		if c.Failure != nil {
			byClass[c.Failure.Class] = append(byClass[c.Failure.Class], c)
		}
	}
	classes := slices.SortedFunc(maps.Keys(byClass), func(a, b api.ErrorClass) int {
		return cmp.Or(len(byClass[b])-len(byClass[a]), cmp.Compare(a, b))
	})
	for _, class := range classes[:min(len(classes), maxReasons)] {
		first := byClass[class][0]
		fmt.Fprintf(cmd.OutOrStdout(), "  %d failed, such as %s: %s\n", len(byClass[class]), first.AgentID, cli.Plain(first.Failure))
	}
	return classes
}

// printPlan prints the plan of a rollout, and how far it has got.
func printPlan(cmd *cobra.Command, r api.Rollout) {
	out := cmd.OutOrStdout()
	if r.Reason != "" {
		fmt.Fprintf(out, "reason: %s\n", cli.Plain(r.Reason))
	}
	if r.Kind.ChangesMachine() && r.Agents > 1 && !r.Partial {
		fmt.Fprintf(out, "plan: %s\n", cli.Plain(PlanText(&r.Plan)))
	}
	if r.Waves > 1 {
		fmt.Fprintf(out, "wave %d of %d, %d of %d agents released (allowed to start)\n", r.Wave, r.Waves, r.Released, r.Agents)
	}
	if r.Plan.Soak > 0 {
		fmt.Fprintf(out, "soak: %s%s\n", r.Plan.Soak, soakText(r))
	}
	for _, w := range r.Plan.Windows {
		fmt.Fprintf(out, "window: %s\n", windowText(&r, w))
	}
	printTerms(out, &r)
	if r.RollbackOf != "" {
		fmt.Fprintf(out, "rolls back %s\n", r.RollbackOf)
	}
	if r.FollowUpOf != "" && r.RetryOf == "" {
		does := "installs the version of that rollout on agents that do not have it"
		if r.Kind == api.KindRollback {
			does = "rolls back the agents that still had the version of that rollout after its rollback"
		}
		fmt.Fprintf(out, "catch-up for %s: %s\n", r.FollowUpOf, does)
	}
	if r.RetryOf != "" {
		fmt.Fprintf(out, "retry of %s\n", r.RetryOf)
	}
	if !r.IsOver() && r.Unfinished()+r.Soaking > 0 && !r.Renews {
		fmt.Fprintf(out, "expires %s\n", cli.Stamp(r.ExpiresAt))
	}
}

// soakText says how many agents are in their soak, and for how long.
func soakText(r api.Rollout) string {
	if r.Soaking == 0 {
		return ""
	}
	return fmt.Sprintf(", %s still soaking, %s left", cli.Counted(r.Soaking, "agent"), api.Duration(max(0, time.Until(r.SoakUntil)).Round(time.Second)))
}

// countText renders "3 succeeded, 1 running of 4".
func countText(r api.Rollout) string {
	if r.Agents == 0 {
		return "no agents"
	}
	var parts []string
	for _, s := range api.States {
		if n := r.Counts[s]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, cli.StateText(s)))
		}
	}
	return strings.Join(parts, ", ") + fmt.Sprintf(" of %d", r.Agents)
}
