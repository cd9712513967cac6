package patches

import (
	"context"
	_ "embed" // for installScript
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/packaging"
	"redflag/policy"
)

//go:embed setup_install.sh
var installScript []byte

// writeInstaller adds the script, and the units for a computer that has redflag without its package.
func (st stage) writeInstaller() error {
	if err := st.write(stagedScript, installScript); err != nil {
		return err
	}
	for _, name := range []string{packaging.UsersUnit, packaging.PatchesUnit, packaging.PatchesTimer, packaging.NotifyUnit} {
		unit, err := packaging.Unit(name, "@REDFLAG@")
		if err != nil {
			return err
		}
		if err := st.write(name, []byte(unit)); err != nil {
			return err
		}
	}
	return nil
}

// finish installs the timer, and says what is left to do.
func (s *setup) finish(ctx context.Context, start bool) error {
	if err := s.installTimer(ctx, start); err != nil {
		return err
	}
	s.explainStandby(ctx)
	return nil
}

// installTimer installs the stage, shows what the first run will do, and starts the timer. If that is for another
// computer, it says how to get it there.
func (s *setup) installTimer(ctx context.Context, start bool) error {
	running := s.stage.local && timerRuns(ctx)
	if !running {
		if err := s.rescan(ctx); err != nil {
			return err
		}
	}
	if !s.stage.local {
		if err := s.preview(ctx, s.stage.path(s.policy.staged())); err != nil {
			return err
		}
		s.explainStage(start)
		return s.announce(ctx, s.stage.path(s.policy.staged()), false)
	}
	if err := s.runAsRoot(ctx, "sh", s.stage.path(stagedScript), "--no-start", "--local"); err != nil {
		return err
	}
	if err := os.RemoveAll(s.stage.dir); err != nil {
		return err
	}
	if err := s.preview(ctx, filepath.Join(policyDir, s.policy.file)); err != nil {
		return err
	}
	if running {
		s.sayf("The timer is running already, and will use your answers from its next run, which starts within an hour.")
		s.sayf("  next: redflag status")
		return nil
	}
	if start && !s.cmd.Flags().Changed("start") {
		when := "at once"
		if s.canaryWaits {
			when = "in its next maintenance window"
		}
		err := s.ask(ctx, question{
			text: "Start now? The canary installs what is due " + when + ", and may reboot.", flag: "start", fallback: "yes",
			take: func(answer string) error {
				start = answer == "yes"
				return nil
			},
		})
		if err != nil {
			return err
		}
	}
	if err := s.announce(ctx, filepath.Join(policyDir, s.policy.file), start); err != nil { // before the run, whose report it must not replace
		return err
	}
	if !start {
		s.sayf("The setup has not started the timer. Until you start the timer, nothing is patched.")
		s.sayf("  next: sudo systemctl enable --now %s", packaging.PatchesTimer)
		return nil
	}
	return s.startTimer(ctx)
}

// announce tells the cluster of the policy in a file, so that an event opens if the timer never runs.
func (s *setup) announce(ctx context.Context, file string, started bool) error {
	p, err := readPolicy(ctx, file, wholePolicy, s.client, io.Discard) // the preview has shown its warnings
	if err != nil {
		return err
	}
	newRunner(s.cmd, s.client).Announce(ctx, p, started)
	return nil
}

// timerRuns reports whether the timer runs, now and after a restart.
func timerRuns(ctx context.Context) bool {
	is := func(state string) bool {
		return exec.CommandContext(ctx, "systemctl", "is-"+state, "--quiet", packaging.PatchesTimer).Run() == nil
	}
	return is("active") && is("enabled")
}

func (s *setup) startTimer(ctx context.Context) error {
	if err := s.runAsRoot(ctx, "systemctl", "enable", "--quiet", "--now", packaging.PatchesTimer); err != nil {
		return err
	}
	if err := s.runAsRoot(ctx, "systemctl", "start", "--no-block", packaging.PatchesUnit); err != nil {
		return err
	}
	s.sayf("The timer has started. Leave this computer on for the next few minutes, until the first run has finished. It must also be on during patch days.")
	s.sayf("This computer may sleep at night: rollouts that have started continue without it, and the timer makes up for a missed run within an hour after the computer wakes.")
	s.sayf("To put the timer on a computer that is always on, use redflag patches setup --out DIR.")
	s.sayf("  the timer's log: sudo journalctl -u redflag-patches")
	s.sayf("  next: redflag status")
	return nil
}

func (s *setup) runAsRoot(ctx context.Context, argv ...string) error {
	c := asRoot(ctx, s.cmd, argv...)
	c.Stdout = s.cmd.OutOrStdout()
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w\n  next: fix the cause above, and repeat redflag patches setup", strings.Join(argv, " "), err)
	}
	return nil
}

// preview prints the policy and its dry run. Sources that the nodes cannot reach end the setup. Other errors are
// warnings, because a run scans first.
func (s *setup) preview(ctx context.Context, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	s.sayf("the policy in %s:", file)
	cli.PrintIndented(s.cmd.OutOrStdout(), strings.Split(strings.TrimSpace(string(text)), "\n"))
	p, err := readPolicy(ctx, file, wholePolicy, s.client, s.cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	runner := newRunner(s.cmd, s.client)
	var report policyReport
	report.Outcome, report.Draft, err = runner.Preview(ctx, p)
	switch {
	case err == nil:
		s.printPreview(&report, runner)
	case api.CodeOf(err) == api.CodeUnavailable || ctx.Err() != nil:
		return err
	default:
		cli.Warn(s.cmd, "there is no preview of the timer's first run: "+err.Error(), "the setup continues anyway; check redflag status after the first run")
	}
	return nil
}

// printPreview lists packages only if the next run would approve them.
func (s *setup) printPreview(r *policyReport, runner *policy.Runner) {
	switch {
	case r.Result == policy.NotDue:
		s.sayf("Nothing is due now, because the timer has already run for the most recent patch day. Newer updates wait for the next patch day.")
	case r.Result == policy.Due && r.Set == "":
		s.sayf("The timer's next run does not wait for patch day: it would approve %s.", cli.Counted(len(r.Draft.Set.Packages), "package"))
		runner.Show(r.Draft, nil)
		s.sayf("Its rollout is named after the most recent patch day of your schedule, so the name may show an earlier date.")
	default:
		r.print(s.cmd, runner)
		return
	}
	if len(r.Next) > 0 {
		s.sayf("The next patch day is %s.", cli.LocalTime(r.Next[0]))
	}
}

func (s *setup) explainStage(start bool) {
	st := s.stage
	flags := ""
	if !start {
		flags = " --no-start"
	}
	s.sayf("Nothing is patched yet. The timer needs a Linux computer with systemd and redflag that is on most days,")
	s.sayf("and that is not a node. The timer's files, including its signing key, are in %s. Copy them to that computer (HOST) and install them:", st.dir)
	s.sayf(`  next: scp -r "%s" HOST:`, filepath.Clean(st.dir))
	s.sayf(`        ssh -t HOST "sudo sh '%[1]s/%[2]s'%[3]s && rm -r '%[1]s'"`, filepath.Base(st.dir), stagedScript, flags)
	s.sayf("        redflag status")
	s.sayf("Or schedule the following command to run every hour on this computer (you then get no mail about problems):")
	var files []string
	for _, name := range []string{stagedPolicy, stagedPolicies} {
		if st.has(name) {
			files = append(files, `-f "`+st.path(name)+`"`)
		}
	}
	s.sayf(`  redflag patches run %s --keys "%s" --credential "%s"`, strings.Join(files, " "), st.path(timerName), st.path(stagedTimerCredential))
}
