package patches

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/backoff"
	"redflag/policy"
	"redflag/policy/drafting"
	"redflag/publish/ceremony"
	"redflag/trust/signing"
)

// pageFix is "patches fix" for the dashboard. Its methods are called one after the other.
type pageFix struct {
	pageApprover

	fix    fixFlags
	cmd    *cobra.Command
	report *fixReport
}

// prepareFix does the steps of "patches fix" up to its question.
func (p pageApprover) prepareFix(ctx context.Context, req approvals.Request, progress func(string, int64, int64)) (*approvals.Proposal, error) {
	f := &pageFix{pageApprover: p, cmd: &cobra.Command{}}
	if err := f.read(req); err != nil {
		return nil, err
	}
	var notes strings.Builder
	f.cmd.SetErr(&notes)
	f.cmd.SetOut(io.Discard)
	ctx = api.WithCorrelation(ctx, "")
	f.cmd.SetContext(ctx)
	if err := f.plan(ctx, progress); err != nil {
		return nil, err
	}
	for _, s := range f.report.Steps {
		f.fix.printStepNotes(f.cmd, s)
	}
	f.cmd.SetErr(io.Discard)
	return &approvals.Proposal{Fix: f.state(), Notes: notes.String(), Sign: f.sign, RollOut: f.rollOut}, nil
}

// read takes the arguments and the flags from the form. It may set no flag that names a file, or that skips a question.
func (f *pageFix) read(req approvals.Request) error {
	for _, target := range req.Fix {
		if err := f.fix.Want(target); err != nil {
			return err
		}
	}
	for name, values := range req.Flags {
		switch name {
		case "to":
			f.fix.to = values
		case "now":
			f.fix.Now = slices.Contains(values, "true")
		default:
			return api.Errorf(api.CodeInvalid, "the dashboard's form has an unknown field: %.40q", name).WithHint("reload the page")
		}
	}
	f.fix.Role = f.role
	return nil
}

func (f *pageFix) plan(ctx context.Context, progress func(string, int64, int64)) (err error) {
	x, bar := &f.fix, cli.NewBar(io.Discard)
	if err := x.prepare(ctx, f.cmd, f.client(), bar); err != nil {
		return err
	}
	x.Default.Approval.Progress = progress
	x.Default.Approval.Keyrings = f.keyrings
	x.Show = func(d *drafting.Draft, r *drafting.DryRun) { // the page has the packages in a table
		(&preview{Draft: d, DryRun: r, ofPolicy: true}).printNotes(f.cmd)
	}
	if err := f.checkSigner(ctx); err != nil {
		return err
	}
	if err := f.openKeys(signing.Options{}); err != nil {
		return err
	}
	if err := x.Keys.Sync(ctx); err != nil {
		return err
	}
	progress("scans", 0, 0)
	f.report, err = x.plan(ctx, f.cmd, bar)
	return err
}

func (f *pageFix) openKeys(opts signing.Options) error {
	repo, err := signing.Open(f.keys, opts)
	f.fix.Keys = &ceremony.Keys{Client: f.fix.Client, Repo: repo, Dir: f.keys}
	return err
}

// sign signs the sets of all steps at once, so that the passphrase is not kept while the canaries go first.
func (f *pageFix) sign(ctx context.Context, passphrase string) (warnings []string, err error) {
	x := &f.fix
	f.useSession()
	x.Warn = func(message, next string) { warnings = append(warnings, withAdvice(message, next)) }
	defer func() { x.Keys = nil }()
	if err := f.openKeys(signing.Options{Passphrase: func() (string, error) { return passphrase, nil }}); err != nil {
		return nil, err
	}
	for _, s := range f.report.Steps {
		if err := x.Sign(api.WithCorrelation(ctx, ""), s); err != nil {
			return nil, err
		}
	}
	return warnings, nil
}

// rollOut takes the signed steps. The terminal gets all that the page gets, because the page may be closed by then.
func (f *pageFix) rollOut(ctx context.Context, tell func(string)) (*approvals.Fix, error) {
	ctx = api.WithCorrelation(ctx, "")
	f.cmd.SetContext(ctx)
	subject := strings.Join(f.fix.Targets(), ", ")
	warn := func(warning string) {
		fmt.Fprintf(f.terminal, "The fix for %s: %s\n", subject, cli.Plain(warning))
		tell(warning)
	}
	f.fix.Warn = func(message, next string) { warn(withAdvice(message, next)) }
	f.report.tell = func(problem error) { warn(problem.Error()) }
	if slices.ContainsFunc(f.report.Steps, func(s *policy.Step) bool { return len(s.After) > 0 }) {
		fmt.Fprintf(f.terminal, "The fix for %s starts further rollouts once its canaries have succeeded. Keep this command running, or repeat the fix then.\n", subject)
	}
	if err := f.takeAll(ctx); err != nil {
		f.printInterruption(subject, err)
		return nil, err
	}
	f.report.Fixed = f.report.isFixed()
	_ = printResult(f.terminal, f.report, subject) // the page has the result
	return f.state(), nil
}

// printInterruption says which machines get nothing unless the operator repeats the fix.
func (f *pageFix) printInterruption(subject string, cause error) {
	cli.Report(f.terminal, cause)
	fmt.Fprintf(f.terminal, "The fix for %s was interrupted. Rollouts that have started go on.\n", subject)
	for _, s := range f.report.Steps {
		if !s.Started {
			fmt.Fprintf(f.terminal, "  not started: the %s on %s\n", s.Rollout.Kind, someOf(s.Agents))
		}
	}
	fmt.Fprintln(f.terminal, "  next: repeat the fix to continue")
}

func withAdvice(message, next string) string { return strings.TrimSuffix(message+": "+next, ": ") }

// signInPause is the time between two looks for a new session.
const signInPause = 10 * time.Second

// takeAll goes on with the operator's next session if one ends while machines wait for their windows.
func (f *pageFix) takeAll(ctx context.Context) error {
	known := len(f.report.Problems)
	for {
		err := f.fix.takeAll(ctx, f.cmd, f.report)
		if api.CodeOf(err) != api.CodeUnauthenticated {
			return err
		}
		fmt.Fprintln(f.terminal, "A fix waits, because the nodes no longer accept your credential.\n  next: with single sign-on, sign in to the dashboard again; otherwise restart this command, and repeat the fix")
		for f.client() == f.fix.Client {
			if !backoff.Sleep(ctx, signInPause) {
				return ctx.Err()
			}
		}
		f.useSession()
		f.report.Problems = f.report.Problems[:known]
	}
}

// useSession makes the fix use the operator's present session.
func (f *pageFix) useSession() {
	f.fix.Client = f.client()
	f.fix.Default.Approval.Client = f.fix.Client
}

// state returns what the page shows of the report.
func (f *pageFix) state() *approvals.Fix {
	r := f.report
	state := &approvals.Fix{
		Selected: r.Selected, Machines: r.Machines, Unmanaged: r.Unmanaged, OldestLists: r.OldestLists,
		Steps: []approvals.FixStep{}, Problems: slices.Clone(r.Problems), Fixed: r.isFixed(),
	}
	for _, s := range r.Steps {
		state.Steps = append(state.Steps, pageStep(s))
	}
	return state
}

func pageStep(s *policy.Step) approvals.FixStep {
	step := approvals.FixStep{
		Rollout: s.Rollout.ID, Kind: s.Rollout.Kind, Agents: s.Agents, After: s.After,
		Packages: s.Packages, Signs: s.Draft != nil, Rules: sourceOfRules(s), Order: orderText(s),
	}
	if s.Rollout.Kind == api.KindInstall && !s.Started {
		step.Checks = checksText(s.Install)
		step.Reboot = rebootText(s)
	}
	return step
}
