package patches

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy"
)

const fixLong = `Install the fix for a CVE, or the update of a package, without waiting for patch day.

The command does all steps, and asks once before it changes anything:

  1. The machines fetch their package lists and scan, even beyond a monthly data cap.
  2. It shows the machines that are missing the fix, and the updates that it would approve.
  3. It signs these updates with your keys, and rolls them out, the canary first.
  4. It waits, scans again, and shows each machine's condition.

The name of a source package, such as openssl, includes all that is built from it, such as libssl3.

Each machine gets the checks, reboots, waves and exceptions of its policy. They come from the policy's
file on this computer. Without the file, the checks and reboots come from the last set that the policy
has signed, and the waves from that set's rollout; except: is then not known. A machine with several
policies follows a file before a signed set, and then the one with the fewest machines. A machine
without one gets the defaults of patches approve and rollout create. Machines whose policy has no canary
wait until the rollouts with canaries have succeeded, and their soaks have ended. If no canary is both
affected and online, one other machine goes first.

A machine that has the fix and still runs the old code is rebooted, if its policy would do that and no
package of the fix is blocked. A machine that is offline gets the same set as the others of its policy
when it is back.

Machines wait for their maintenance windows, and the command says when those are. --now lifts
maintenance.windows and the policy's window for this fix alone, for 24 hours from the start of each
rollout. It needs the role admin, as a change of that setting does. Holds, freezes and an agent's own
--window still count.

You can interrupt the command at any time: a rollout that has started goes on, but one that waits for
the canaries of another does not start. Repeat the command to continue, also with --now. It never
resumes a halted rollout, and with --yes it installs no blocked version.

The exit code is 0 only if no machine is left that lacks the fix, has yet to restart, or is unknown.
Machines without a supported package manager are named, and do not count. With --dry-run, the exit
code 0 only means that the fix could be planned.`

// fixFlags are the flags of "patches fix".
type fixFlags struct {
	policy.Fix

	to, files []string
	dry       bool
}

func newPatchesFix() *cobra.Command {
	var x fixFlags
	cmd := &cobra.Command{
		Use:   "fix CVE|PACKAGE...",
		Short: "Install the fix for a CVE, or the update of one package, now",
		Long:  fixLong,
		Example: `  redflag patches fix CVE-2024-3094
  redflag patches fix CVE-2024-3094 --now
  redflag patches fix openssl --to label:role=till --dry-run`,
		RunE: cli.Connected(x.run),
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("missing argument: a CVE or a package\n  next: redflag patches --security lists the missing updates, with their CVEs")
			}
			for _, target := range args {
				if err := x.Want(target); err != nil {
					return err
				}
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.StringArrayVar(&x.to, "to", []string{"all"}, cli.ToHelp)
	f.BoolVar(&x.Now, "now", false, "for 24 hours, do not wait for maintenance windows, so machines may reboot at once; needs the role admin")
	f.BoolVar(&x.Urgent, "urgent", false, "ignore the setting maintenance.freeze and the sites' monthly data caps, as rollout create does")
	f.StringArrayVarP(&x.files, "file", "f", nil, "use only this policy, or this directory of policies; may be repeated (default: "+policyDir+", and the policies' last signed sets)")
	f.BoolVar(&x.dry, "dry-run", false, "scan, and show what would be done; sign and install nothing")
	f.BoolVar(&x.Unattended, "yes", false, "do not ask for confirmation")
	f.String("keys", keys.DefaultDir(), "directory of the signing keys")
	f.StringVar(&x.Role, "role", "", "delegated role to sign as (default: targets)")
	keys.AddPassphraseFlags(cmd)
	return cmd
}

// fixReport is what patches fix prints as JSON.
type fixReport struct {
	// Fixed says that no machine lacks the fix, has yet to restart, or is unknown.
	Fixed bool `json:"fixed"`
	*policy.Finding

	Steps    []*policy.Step `json:"steps"`
	Problems []string       `json:"problems"`

	tell func(problem error) // tells the operator at once
}

func (x *fixFlags) run(cmd *cobra.Command, client *api.Client, _ []string) error {
	ctx, bar := api.WithCorrelation(cmd.Context(), ""), cli.NewBar(cmd.ErrOrStderr())
	if err := x.prepare(ctx, cmd, client, bar); err != nil {
		return err
	}
	if err := x.openKeys(ctx, cmd); err != nil {
		return err
	}
	fmt.Fprintln(cmd.ErrOrStderr(), "The machines now fetch their package lists and scan. This takes up to five minutes.")
	report, err := x.plan(ctx, cmd, bar)
	if err != nil {
		return err
	}
	if len(report.Steps) > 0 {
		if err := x.carryOut(ctx, cmd, report); err != nil {
			return err
		}
	}
	return x.finish(cmd, report)
}

// plan has the machines scan, and returns what they lack and what is to do.
func (x *fixFlags) plan(ctx context.Context, cmd *cobra.Command, bar *cli.Bar) (*fixReport, error) {
	found, err := x.Find(ctx)
	bar.Done()
	if err != nil {
		return nil, err
	}
	warnUnsure(cmd, found.Unsure)
	report := &fixReport{Finding: found, Steps: []*policy.Step{}, Problems: []string{}}
	report.tell = func(problem error) { cli.Report(cmd.ErrOrStderr(), problem) }
	steps, problems, err := x.Plan(ctx, found)
	bar.Done()
	if err != nil {
		return nil, err
	}
	report.Steps = append(report.Steps, steps...)
	for _, problem := range problems {
		report.fail(problem)
	}
	return report, nil
}

// prepare finds all that is wrong with the flags and the policies before any machine has to scan.
func (x *fixFlags) prepare(ctx context.Context, cmd *cobra.Command, client *api.Client, bar *cli.Bar) (err error) {
	x.Runner = newRunner(cmd, client)
	if x.Machines, err = api.ParseSelector(x.to...); err != nil {
		return err
	}
	if err := x.Check(ctx); err != nil {
		return err
	}
	if x.Default, err = defaultPolicy(client, bar); err != nil {
		return err
	}
	return x.readLocal(cmd, client)
}

func (x *fixFlags) openKeys(ctx context.Context, cmd *cobra.Command) (err error) {
	x.Keys, err = keys.Ceremony(cmd)
	if err != nil || x.dry {
		return err
	}
	return keys.CheckSigner(ctx, x.Client, keys.Dir(cmd), x.Role)
}

// readLocal reads the policies on this computer. One that is invalid is an error, because its rules would be lost.
func (x *fixFlags) readLocal(cmd *cobra.Command, client *api.Client) error {
	x.OnlyLocal = len(x.files) > 0
	paths := x.files
	if !x.OnlyLocal {
		entries, err := os.ReadDir(policyDir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			cli.Warn(cmd, "this computer's policies are not used: "+err.Error(), "pass a copy with --file")
		}
		if !slices.ContainsFunc(entries, isPolicyFile) {
			return nil
		}
		paths = []string{policyDir}
	}
	files, err := policyFiles(paths)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return noPolicyIn(paths)
	}
	var invalid []invalidFile
	x.Local, invalid = readPolicies(cmd.Context(), files, onlyRules, client, cmd.ErrOrStderr())
	if len(invalid) > 0 {
		return invalid[0].err
	}
	return nil
}

// defaultPolicy returns the rules of an approval and a rollout without flags.
func defaultPolicy(client *api.Client, bar *cli.Bar) (p *policy.Policy, err error) {
	a := &approval{}
	a.command() // for the defaults of its flags
	p = &policy.Policy{}
	if p.Install, err = a.install(); err != nil {
		return nil, err
	}
	p.Approval, err = a.toApproval(client, bar)
	return p, err
}

// carryOut shows the steps and, if the operator agrees, takes them. The report then has what has come of them.
func (x *fixFlags) carryOut(ctx context.Context, cmd *cobra.Command, report *fixReport) error {
	if err := printAffected(cmd.ErrOrStderr(), report.Finding); err != nil {
		return err
	}
	for _, s := range report.Steps {
		x.printStep(cmd, s)
	}
	if x.dry {
		return nil
	}
	if slices.ContainsFunc(report.Steps, func(s *policy.Step) bool { return !s.Started }) {
		if err := cli.Confirm(cmd, x.Unattended, "Roll out this fix?", "nothing was signed or rolled out"); err != nil {
			return err
		}
	}
	defer func() {
		if ctx.Err() != nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "\nRollouts that have started go on, and no other starts.\n  next: repeat the command to continue")
		}
	}()
	return x.takeAll(ctx, cmd, report)
}

// takeAll takes the steps, those with canaries first, and then has the machines scan again.
func (x *fixFlags) takeAll(ctx context.Context, cmd *cobra.Command, report *fixReport) error {
	later := slices.IndexFunc(report.Steps, func(s *policy.Step) bool { return len(s.After) > 0 })
	if later < 0 {
		later = len(report.Steps)
	}
	proved := map[string]bool{}
	for _, steps := range [][]*policy.Step{report.Steps[:later], report.Steps[later:]} {
		if err := x.take(ctx, cmd, report, steps, proved); err != nil {
			return err
		}
	}
	if len(proved) == 0 { // nothing has started
		return ctx.Err()
	}
	found, err := x.Review(ctx, report.Finding)
	if err != nil {
		return err
	}
	report.Finding = found
	return nil
}

// take starts some steps together, and waits for them. proved says by rollout whether it has succeeded.
func (x *fixFlags) take(ctx context.Context, cmd *cobra.Command, report *fixReport, steps []*policy.Step, proved map[string]bool) error {
	var started []string
	for _, s := range steps {
		if i := slices.IndexFunc(s.After, func(id string) bool { return !proved[id] }); i >= 0 {
			report.fail(api.Errorf(api.CodeConflict, "nothing is done on %s, because the canaries' rollout %s has not succeeded", someOf(s.Agents), s.After[i]))
		} else if err := x.Start(ctx, s); err != nil {
			report.fail(err)
		} else {
			started = append(started, s.Rollout.ID)
		}
	}
	if len(started) > 0 {
		x.printWaits(cmd, started)
	}
	for _, id := range started {
		isAwaited := slices.ContainsFunc(report.Steps, func(s *policy.Step) bool { return slices.Contains(s.After, id) })
		r, err := x.await(ctx, cmd, id, isAwaited)
		if err != nil {
			return err
		}
		proved[id] = policy.Proves(&r)
		if err := report.note(cmd, r); err != nil {
			return err
		}
	}
	return nil
}

// await returns a rollout once it is done or has stopped. If other steps wait for it, the soaks of its canaries must have
// ended too.
func (x *fixFlags) await(ctx context.Context, cmd *cobra.Command, id string, isAwaited bool) (api.Rollout, error) {
	for {
		r, err := rollouts.Await(cmd, x.Client, id)
		if err != nil || !isAwaited || !r.GoesOn() || !policy.CanariesSoak(&r) {
			return r, err
		}
		if _, err := x.AwaitSoaks(ctx, id); err != nil {
			return r, err
		}
	}
}

// note shows a rollout unless it has succeeded everywhere, and notes its failure.
func (report *fixReport) note(cmd *cobra.Command, r api.Rollout) error {
	if r.State == api.RolloutDone && r.Counts[api.StateSucceeded] == r.Agents && r.Failures() == 0 {
		return nil
	}
	if r.Failures() > 0 || r.State != api.RolloutRunning && r.State != api.RolloutDone {
		report.Problems = append(report.Problems, "rollout "+r.ID+": "+r.Outcome())
	}
	if cli.WantsJSON(cmd) {
		return nil
	}
	return rollouts.Print(cmd, r)
}

func (report *fixReport) fail(problem error) {
	report.tell(problem)
	report.Problems = append(report.Problems, problem.Error())
}

func (report *fixReport) isFixed() bool {
	onlyUnmanaged := len(report.Unmanaged) > 0 && len(report.Unmanaged) == report.Selected
	return len(report.In(policy.FixRunning)) == len(report.Machines) && len(report.Problems) == 0 && !onlyUnmanaged
}

// finish prints the result, and returns the exit code.
func (x *fixFlags) finish(cmd *cobra.Command, report *fixReport) (err error) {
	report.Fixed = report.isFixed()
	switch {
	case cli.WantsJSON(cmd):
		err = cli.PrintJSON(cmd.OutOrStdout(), report)
	case x.dry && len(report.Steps) > 0:
		err = cli.Printf(cmd, "Nothing was signed or rolled out.\n")
	default:
		err = printResult(cmd.OutOrStdout(), report, strings.Join(x.Targets(), ", "))
	}
	planned := x.dry && len(report.Problems) == 0
	if err == nil && !report.Fixed && !planned {
		return cli.ExitWith(cli.ExitFailed)
	}
	return err
}
