package apt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"redflag/agent/host/process"
	"redflag/agent/packages/debian"
	"redflag/agent/packages/dpkg"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
)

// env is the environment of apt. apt-listbugs would stop everything to ask a question.
var env = []string{"DEBIAN_FRONTEND=noninteractive", "APT_LISTCHANGES_FRONTEND=none", "APT_LISTBUGS_FRONTEND=none"}

// quiet makes apt print problems only.
const quiet = "--quiet=2"

// job installs a patch set with apt.
type job struct {
	*Manager
	*patchset.Job

	own         machineConfig
	native      string                  // the machine's architecture
	installed   map[string]dpkg.Package // by key
	newPackages map[string]string       // versions of the set's packages that are not installed, by key
	unfinished  []api.PackageChange     // see halfWay
	taken       []choice                // those of the plan
	refused     []api.PackageChange     // their source does not give them to this machine
	grubUpdates []api.PackageChange     // see noteGRUBUpdates
	plan        *patchset.Plan
	explained   int             // the choices that explain has kept back
	newSources  *debian.Sources // nil except in a release upgrade
}

// Prepare implements packages.Patcher.
func (m *Manager) Prepare(ctx context.Context, of *patchset.Job, out io.Writer) (*patchset.Plan, error) {
	if err := m.Writable(); err != nil && !of.Ahead {
		return nil, err
	}
	if of.Set.Upgrade != nil {
		return m.prepareUpgrade(ctx, of, out)
	}
	if !of.DryRun && !of.Ahead && (!of.Back || m.database().Interrupted() || slices.ContainsFunc(of.Undo, patchset.Undo.Unfinished)) {
		if err := m.repair(ctx, of); err != nil {
			return nil, err
		}
	}
	j := &job{Manager: m, Job: of, plan: &patchset.Plan{}}
	steps := []func(context.Context) error{j.configure, j.update, j.solve, j.planUnused, j.noteUndo, j.keepUnsafe}
	if of.InPart {
		steps = []func(context.Context) error{j.configure, j.solvePart}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, j.unrepaired(ctx, err)
		}
	}
	if !of.DryRun {
		if err := j.fetch(ctx, out); err != nil {
			return nil, err
		}
	}
	if len(j.plan.Changes) == 0 && !of.DryRun { // with changes, apt either finishes the unfinished packages or fails
		for _, c := range j.unfinished {
			j.plan.Fail(c, "it is installed half-way: dpkg --configure -a on the machine says why")
		}
	}
	if err := j.save(ctx); err != nil {
		return nil, err
	}
	return j.plan, of.Keep(j.plan)
}

// unrepaired adds patchset.ErrUnfinished to the error of a job that has had to leave a repair out.
func (j *job) unrepaired(ctx context.Context, err error) error {
	if j.Ahead && j.database().Problem(ctx) != "" {
		return fmt.Errorf("%w; %w", err, patchset.ErrUnfinished)
	}
	return err
}

// repair finishes the work of an interrupted dpkg: apt installs nothing until then. A package that
// cannot be finished is not an error, because its next version may fix it.
func (m *Manager) repair(ctx context.Context, of *patchset.Job) error {
	db := m.database()
	if db.Problem(ctx) == "" {
		return nil
	}
	if of.BeforeRepair != nil {
		if err := of.BeforeRepair(); err != nil {
			return err
		}
	}
	if err := errors.Join(transaction.AwaitLock(ctx, db.FrontendLock()), transaction.AwaitLock(ctx, db.Lock())); err != nil {
		return err
	}
	ctx, cancel := transaction.UntilStop(ctx, of.Stop)
	defer cancel()
	if err := transaction.Run(ctx, filepath.Join(of.Dir, "repair"), m.Finish(of.ScriptTime), io.Discard); errors.Is(err, transaction.ErrDetached) {
		return err
	}
	return nil
}

// Command implements packages.Patcher. Unused kernels are removed first, because /boot is small.
func (m *Manager) Command(of *patchset.Job, scriptTime time.Duration) (transaction.Command, error) {
	plan, err := of.Plan()
	if err != nil {
		return transaction.Command{}, err
	}
	j := &job{Manager: m, Job: of, plan: plan}
	if of.Set.Upgrade != nil {
		return j.upgradeCommand(scriptTime), nil
	}
	if len(plan.Changes) == 0 {
		return transaction.Command{}, nil
	}
	options := []string{quiet, "--yes", "--no-download"}
	if of.Back { // with --no-download, apt does not find the saved packages
		options = options[:2]
	}
	c := transaction.Command{Argv: j.argv(j.upgrade(plan.Changes, options...)...), Env: m.installEnv(), Timeout: scriptTime}
	if of.Back {
		c.After = j.restoreMarks()
	}
	if len(plan.Kernels) > 0 {
		c.Before = append(j.argv(quiet, "--yes", "--no-download", "remove"), qualified(plan.Kernels)...)
	}
	return c, nil
}

// Observe implements packages.Patcher.
func (m *Manager) Observe(ctx context.Context, of *patchset.Job) (*api.PatchResult, error) {
	plan, err := of.Plan()
	if err != nil {
		return nil, err
	}
	installed, err := m.database().Packages(ctx)
	if err != nil {
		return nil, err
	}
	return plan.Observe(func(c api.PackageChange) (string, bool) {
		i := slices.IndexFunc(installed, func(p dpkg.Package) bool {
			return p.Name == c.Name && p.Status.Complete() && patchset.SameArch(p.Arch, c.Arch)
		})
		if i < 0 || c.Version == "" {
			return "", (i < 0) == (c.Version == "")
		}
		p := installed[i]
		if p.Version == c.Version {
			return "", p.Status == dpkg.Installed
		}
		return p.Version, older(c.Version, p.Version) && !of.Back // something else has installed a newer version
	}), nil
}

// Unfinished implements packages.Patcher.
func (m *Manager) Unfinished(ctx context.Context) (broken, waiting []api.PackageChange, err error) {
	left, err := m.database().Unfinished(ctx)
	for _, x := range left {
		if c := (api.PackageChange{Name: x.Name, Arch: x.Arch, Installed: x.Version}); x.Status == dpkg.HalfInstalled || x.Status == dpkg.HalfConfigured {
			broken = append(broken, c)
		} else {
			waiting = append(waiting, c)
		}
	}
	return broken, waiting, err
}

// Finish implements packages.Patcher.
func (m *Manager) Finish(scriptTime time.Duration) transaction.Command {
	return m.dpkg(scriptTime, "--force-confold", "--force-confdef", "--configure", "--pending")
}

// Remove implements packages.Patcher.
func (m *Manager) Remove(packages []api.PackageChange, scriptTime time.Duration) transaction.Command {
	return m.dpkg(scriptTime, append([]string{"--force-remove-reinstreq", "--remove"}, qualified(packages)...)...)
}

// qualified returns package names with architectures, which dpkg requires if several are installed.
func qualified(packages []api.PackageChange) (names []string) {
	for _, p := range packages {
		names = append(names, dpkg.Package{Name: p.Name, Arch: p.Arch}.Qualified())
	}
	return names
}

// dpkg returns a dpkg command that waits for other package managers.
func (m *Manager) dpkg(scriptTime time.Duration, args ...string) transaction.Command {
	db := m.database()
	return transaction.Command{
		Argv: append(append([]string{"dpkg"}, m.Dpkg...), args...),
		Env:  dpkg.Env, HoldLock: db.FrontendLock(), AwaitLock: db.Lock(), Timeout: scriptTime,
	}
}

func (j *job) argv(args ...string) []string {
	return append(j.program("apt-get"), args...)
}

// program returns the command line of an apt program with the job's configuration.
func (j *job) program(name string) []string {
	return slices.Concat([]string{name}, j.Apt, []string{"--config-file", filepath.Join(j.Dir, fileConfig)})
}

func (j *job) apt(ctx context.Context, out io.Writer, args ...string) error {
	return process.Run(ctx, process.Command{Argv: j.argv(append([]string{quiet, "--yes"}, args...)...), Env: j.installEnv(), Timeout: patchset.FetchTime, Out: out})
}

// upgrade returns the arguments that make apt upgrade what it can and keep back the rest.
// apt removes only the packages that changes lists for removal, and reinstalls those that keep their version.
func (j *job) upgrade(changes []api.PackageChange, args ...string) []string {
	args = append(args, j.plan.Options...)
	if j.Set.Upgrade != nil { // its options are the whole command
		return args
	}
	var removals []string
	for _, c := range changes {
		if c.Version == "" {
			removals = append(removals, c.Name+":"+c.Arch+"-")
		}
	}
	if len(removals) == 0 {
		args = append(args, "--no-remove")
	}
	if j.Back {
		args = append(args, "dist-upgrade")
		for _, c := range changes {
			if c.Installed == "" && c.Version != "" {
				args = append(args, c.Name+":"+c.Arch+"="+c.Version)
			}
		}
		return append(args, removals...)
	}
	args = append(args, "--with-new-pkgs", "upgrade")
	for _, c := range changes {
		if c.Version != "" && c.Version == c.Installed {
			args = append(args, "--reinstall", c.Name+":"+c.Arch)
		}
	}
	return append(args, removals...)
}

// maxOutput is how many bytes of apt's output are kept.
const maxOutput = 256 << 10

func wrap(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}

// Writable returns an error if this process may not install packages.
func (m *Manager) Writable() error { return patchset.Writable(m.database().Dir()) }
