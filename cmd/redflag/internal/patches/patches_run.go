package patches

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/policy"
	"redflag/policy/drafting"
	"redflag/publish/ceremony"
	"redflag/trust/signing"
)

const runLong = `Do what is due under standing policies: approve updates, and roll them out.

A policy is a YAML file. Run this every hour, as redflag-patches.timer does, on a machine that
is not a node, with the key of a role that signs only patch sets (redflag keys delegate --help).

  when: second tuesday 02:00-05:00 Europe/Berlin
  security: true
  soak: 1h
  window: daily 02:00-05:00 Europe/Berlin

  when            the dates, as a window; it does not limit when machines change, as window does
  name            the end of the names of its sets and rollouts, DATE-NAME (default: the file's name)
  scan            whether the machines scan first (default true)
  withdraw-after  the age from which it withdraws its sets that are no longer assigned (default: never)

The other keys are flags of patches approve:
  to, security, older-than, only, except, from, reboot, reboot-for-services, check, check-within, contact-within,
  no-rollback, step-timeout, allow-remove, keep-unused, keyring, source-urls, confirmed-only (default true), rehearse-within
and of rollout create:
  wave, region-order, soak, success-threshold, max-failure-ratio, window, gate, per-site, download-early,
  per-label, fetch-ahead, fetch-window, urgent, override-holds-after, retry, no-retry, timeout, expires
Without wave, the machines with the label ring=canary go first, or else one machine.

In a policy that the cluster does not know yet, when, window and fetch-window must name their time
zone. In one that is in force, they are in UTC without a zone.

While the window of a date is open, each run looks for missing updates until it finds some. If no
run has dealt with the last date, the next one does, however late. A run keeps no state on this
machine, and can be repeated or killed at any point. It renews the signature of its role.

If a set halts for failures, or you stop it, its suspect versions are blocked: policies leave them
out, and go on with the other updates. Name the bad version with redflag patches exclude, and the
stopped policy's next run sends the other suspects to the canaries again. A run signs nothing that
running sets already bring, unless it would be a day faster, and never upgrades a machine to
another release.

Between dates, a run may sign two more sets from the package lists of an earlier date:
DATE.rest-ID-NAME is a blocked set without the blocked versions, and DATE.late-ID-NAME brings
new and returning machines to the last patch day with one install.

A run fails if something needs a person: a rollout of the policy is paused, and then nothing new starts;
or one is halted, or root, targets or the credential expire soon, and then it does its work first.

Runs report to the cluster, with the text of each policy: redflag policies shows them, and can pause one.
An event opens if a run fails, is missing, or leaves out a repository. If you delete or rename a file in
a directory, the next run tells the cluster.`

func newPatchesRun() *cobra.Command {
	var paths []string
	var dry bool
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Approve and roll out what is due under a policy, as its timer does",
		Long:  runLong,
		Example: `  redflag patches run -f monthly.yaml --dry-run
  redflag patches run -f monthly.yaml -f critical.yaml --keys ./timer`,
		Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return runPolicies(cmd, paths, dry) },
	}
	f := cmd.Flags()
	f.StringArrayVarP(&paths, "file", "f", []string{policyDir}, "policy, or directory whose .yaml files are policies; may be repeated")
	f.BoolVar(&dry, "dry-run", false, "print the next dates, what would be approved today, and what would fail; needs no signing key, and sends no command to any machine")
	f.String("keys", keys.DefaultDir(), "directory of the signing keys")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

// runReport is what patches run prints as JSON.
type runReport struct {
	Policies []policyReport `json:"policies"`
	// Problems has all that has failed, or needs a person.
	Problems []string `json:"problems"`
	// Removed has the policies that the cluster has forgotten, because this timer no longer has them.
	Removed []string `json:"removed,omitempty"`
}

func (r *runReport) printRemoved(cmd *cobra.Command) {
	if cli.WantsJSON(cmd) {
		return
	}
	for _, name := range r.Removed {
		fmt.Fprintln(cmd.OutOrStdout(), name+": this timer no longer has the policy, so the cluster has forgotten it")
	}
}

type policyReport struct {
	policy.Outcome

	// Draft is what a dry run would approve.
	Draft *drafting.Draft `json:"draft,omitempty"`
}

// runPolicies runs each valid policy, whatever becomes of the others.
func runPolicies(cmd *cobra.Command, paths []string, dry bool) error {
	files, err := policyFiles(paths)
	if err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if len(files) == 0 && (dry || err != nil) {
		return noPolicyIn(paths)
	}
	if err != nil {
		return err
	}
	policies, invalid := readPolicies(cmd.Context(), files, wholePolicy, client, cmd.ErrOrStderr())
	runner := newRunner(cmd, client)
	report := runReport{Policies: []policyReport{}, Problems: []string{}}
	if !dry {
		report.Removed = runner.ReportRemoved(cmd.Context(), &policy.Listing{Paths: paths, Files: files, Valid: policies})
		report.printRemoved(cmd)
	}
	if len(files) == 0 && len(report.Removed) == 0 {
		return noPolicyIn(paths)
	}
	var problems []error
	for _, file := range invalid {
		problems = append(problems, file.err)
		if !dry {
			runner.ReportInvalid(cmd.Context(), file.path, file.err, policies)
		}
	}
	if dry {
		runner.Keys = keysToCheck(cmd)
	} else if len(policies) > 0 {
		expiring, fatal := openRunner(cmd, runner)
		problems = append(problems, expiring...)
		if fatal != nil {
			runner.ReportFailure(cmd.Context(), policies, fatal)
			policies = nil
		}
	}
	for _, p := range policies {
		var one policyReport
		if dry {
			one.Outcome, one.Draft, err = runner.Preview(cmd.Context(), p)
		} else {
			one.Outcome, err = runner.Run(cmd.Context(), p)
		}
		if cmd.Context().Err() != nil {
			return cmd.Context().Err()
		}
		if err != nil {
			problems = append(problems, about(p.Name, err))
		}
		if report.Policies = append(report.Policies, one); !cli.WantsJSON(cmd) {
			one.print(cmd, runner)
		}
	}
	return report.finish(cmd, problems)
}

// newRunner returns a runner that prints through cmd, and has no keys yet.
func newRunner(cmd *cobra.Command, client *api.Client) *policy.Runner {
	return &policy.Runner{
		Client: client, Level: patchSetLevel, Warn: func(message, next string) { cli.Warn(cmd, message, next) },
		Show: func(d *drafting.Draft, r *drafting.DryRun) {
			_ = (&preview{Draft: d, DryRun: r, ofPolicy: true}).print(cmd)
		}, // it is only for the log
	}
}

// openRunner gives a runner its keys. The results are those of policy.Runner.Expiring.
func openRunner(cmd *cobra.Command, runner *policy.Runner) (problems []error, fatal error) {
	var err error
	if runner.Keys, err = keys.Ceremony(cmd); err != nil {
		return []error{err}, err
	}
	return runner.Expiring(cmd.Context())
}

// keysToCheck returns the keys that a dry run was given, or nil. It leaves their directory as it is.
func keysToCheck(cmd *cobra.Command) *ceremony.Keys {
	if !cmd.Flags().Changed("keys") {
		return nil
	}
	repo, err := signing.Open(keys.Dir(cmd), keys.Options(cmd))
	if err != nil {
		cli.Warn(cmd, "a real run would be unable to sign the patch set with these keys: "+err.Error(), "pass the directory of the timer's key with --keys")
		return nil
	}
	return &ceremony.Keys{Repo: repo, Dir: keys.Dir(cmd)}
}

// finish prints the problems, and returns the exit code of the first.
func (r *runReport) finish(cmd *cobra.Command, problems []error) error {
	for _, err := range problems {
		cli.Report(cmd.ErrOrStderr(), err)
		r.Problems = append(r.Problems, err.Error())
	}
	if cli.WantsJSON(cmd) {
		if err := cli.PrintJSON(cmd.OutOrStdout(), r); err != nil {
			return err
		}
	}
	if len(problems) > 0 {
		return cli.ExitWith(cli.ExitCode(problems[0]))
	}
	return nil
}

func (r *policyReport) print(cmd *cobra.Command, runner *policy.Runner) {
	say := func(text string) { fmt.Fprintln(cmd.OutOrStdout(), r.Policy+": "+cli.Plain(text)) }
	if r.Renewed != "" {
		say("renewed the signature of the patch sets (signed as \"" + r.Renewed + "\"), so that it does not expire; no action is needed")
	}
	switch r.Result {
	case policy.NotDue:
		say("nothing is due")
	case policy.Due:
		say("the patch day " + r.Date + " is due: the next run without --dry-run looks for updates to approve")
		if r.Set != "" {
			say("the next run would sign nothing, because " + r.Set + " already contains all updates that the policy selects")
		}
	case policy.Quiet:
		say("no update is missing for " + r.Date + ", so there is nothing to approve")
	case policy.Blocked:
		say("only blocked updates are missing for " + r.Date + ", so there is nothing new to approve")
	case policy.Unchanged:
		say("nothing new is missing for " + r.Date + ": " + r.Set + " already contains all updates that the policy selects")
	case policy.RolledOut:
		say("approved " + r.Set + ", and created its rollout: redflag rollout show " + r.Set)
	case policy.Paused:
		say("the patch day " + r.Date + " waits until the policy is resumed")
	case policy.Stopped: // an error or a warning says so
	}
	if r.Pause != nil {
		say(r.Pause.String() + ", so nothing is approved; to patch again: redflag policies resume " + r.Policy)
	}
	sayExtra := func(what, set string) {
		switch {
		case set == "":
		case r.Draft != nil:
			say("the next run would approve " + what + ": " + set)
		default:
			say("approved " + what + ", and created its rollout: redflag rollout show " + set)
		}
	}
	sayExtra("a catch-up set for machines that missed the last patch day", r.CatchUp)
	sayExtra("the rest of a blocked set (without its blocked versions)", r.Remainder)
	if len(r.Withdrawn) > 0 {
		say("withdrew " + strings.Join(r.Withdrawn, ", "))
	}
	dates := make([]string, len(r.Next))
	for i, at := range r.Next {
		dates[i] = at.Format("Mon 2006-01-02 15:04 MST")
	}
	say("next dates: " + cli.OrDash(strings.Join(dates, ", ")))
	if r.Draft != nil {
		say("today it would approve " + cli.Counted(len(r.Draft.Set.Packages), "package"))
		runner.Show(r.Draft, nil)
	}
}
