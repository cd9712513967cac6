package apt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"redflag/agent/packages/debian"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/transaction"
	"redflag/api"
	"redflag/internal/base/durable"
)

// A release upgrade is one dist-upgrade, with a private copy of the machine's sources that names the new release. Unlike
// another patch set it is installed whole or not at all, and it saves nothing for a rollback.

func (j *job) release() debian.Upgrade {
	return debian.Upgrade{System: j.System, Database: j.database(), From: j.Set.Upgrade.From, To: j.Set.Upgrade.To}
}

// prepareUpgrade is Prepare for a release upgrade.
func (m *Manager) prepareUpgrade(ctx context.Context, of *patchset.Job, out io.Writer) (*patchset.Plan, error) {
	j := &job{Manager: m, Job: of, plan: &patchset.Plan{}}
	if db := m.database(); db.Problem(ctx) != "" { // another package manager may just be at work
		if err := transaction.AwaitLock(ctx, db.FrontendLock()); err != nil {
			return nil, err
		}
	}
	if err := j.readInstalled(ctx); err != nil {
		return nil, err
	}
	first, err := j.firstPlan()
	if err != nil {
		return nil, err
	}
	if j.hasBegun(first) {
		err = j.continueUpgrade(ctx, first)
	} else {
		err = j.planUpgrade(ctx)
	}
	if err != nil {
		return nil, err
	}
	if of.DryRun {
		err = j.describeUpgrade(ctx)
	} else if !j.interrupted() {
		err = j.fetch(ctx, out)
	}
	if err != nil {
		return nil, err
	}
	return j.plan, of.Keep(j.plan)
}

// planUpgrade plans the upgrade of a machine that has not begun it.
func (j *job) planUpgrade(ctx context.Context) error {
	step := j.release()
	step.From = j.Codename() // the machine may be older than those for which the set was approved
	if err := j.notReady(step.Obstacles(ctx)...); err != nil {
		return err
	}
	if err := j.loadNewSources(ctx); err != nil {
		return err
	}
	if err := j.notReady(j.newSources.Refused(filepath.Join(j.Dir, dirLists))...); err != nil {
		return err
	}
	if err := j.planWith(ctx, "dist-upgrade"); err != nil {
		return err
	}
	if len(j.plan.Changes) == 0 {
		return j.notReady("apt would keep the old release: check the machine's sources and its pins in /etc/apt/preferences.d")
	}
	if unwanted := j.ExcludedOf(j.plan.Changes); len(unwanted) > 0 {
		return j.notReady("apt would install " + patchset.Names(unwanted) + ", which is excluded: withdraw the exclusion, or leave the machine out")
	}
	needs, err := j.measure(ctx)
	if err != nil {
		return err
	}
	if err := j.notReady(j.release().PlanObstacles(ctx, needs)...); err != nil {
		return err
	}
	if err := j.noteLeftBehind(ctx); err != nil {
		return err
	}
	return j.noteMarks(ctx)
}

// notReady returns the refusal of an upgrade, or nil without a reason.
func (j *job) notReady(reasons ...string) error {
	if len(reasons) == 0 {
		return nil
	}
	return api.Failf(api.ErrorRefused, "not ready for %s: %s", j.Set.Upgrade.To, strings.Join(reasons, "; "))
}

// loadNewSources fetches the frozen lists of the new release into the job's directory.
func (j *job) loadNewSources(ctx context.Context) (err error) {
	j.newSources, err = j.release().Sources(ctx)
	if err != nil {
		return j.notReady(err.Error())
	}
	if err := j.configure(ctx); err != nil {
		return err
	}
	if err := j.update(ctx); err != nil {
		return err
	}
	var reasons []string
	for _, s := range j.plan.Result.Sources {
		reasons = append(reasons, fmt.Sprintf("%s does not offer %s (%s): correct or disable that source", s.URL, j.Set.Upgrade.To, s.Reason))
	}
	return j.notReady(reasons...)
}

// planWith makes a command of apt-get the plan, if it downgrades nothing and the signature covers all that it does.
func (j *job) planWith(ctx context.Context, command ...string) error {
	// With --yes, apt refuses what it would refuse at the install. It would not name the downgrades.
	steps, _, err := j.simulate(ctx, append([]string{"--yes", "--allow-downgrades"}, command...)...)
	if err != nil {
		return fmt.Errorf("plan the upgrade: %w", err)
	}
	changes := netChanges(steps)
	downgrades := slices.DeleteFunc(slices.Clone(changes), func(c api.PackageChange) bool { return !isDowngrade(c) })
	if len(downgrades) > 0 {
		return j.notReady("apt would downgrade to " + patchset.Names(downgrades) + ": remove the pin that asks for it")
	}
	if !j.DryRun { // it finds out what there is to sign
		if err := j.notReady(j.unsigned(changes)...); err != nil {
			return err
		}
	}
	j.plan.Changes = changes
	j.plan.Options = command
	return nil
}

func isDowngrade(c api.PackageChange) bool {
	return c.Version != "" && c.Installed != "" && older(c.Version, c.Installed)
}

// netChanges leaves out the removals of packages that apt installs again, as it does to get past a conflict.
func netChanges(steps []api.PackageChange) []api.PackageChange {
	installs := slices.DeleteFunc(slices.Clone(steps), func(c api.PackageChange) bool { return c.Version == "" })
	return patchset.Merge(installs, steps)
}

// unsigned describes the changes that the set does not allow.
func (j *job) unsigned(changes []api.PackageChange) (reasons []string) {
	const hint = ", which is not approved: scan the machine, and approve the upgrade for it again"
	needs, removes := j.Beyond(changes)
	if len(needs) > 0 {
		reasons = append(reasons, "apt would install "+patchset.Names(needs)+hint)
	}
	if len(removes) > 0 {
		reasons = append(reasons, "apt would remove "+patchset.Names(removes)+hint)
	}
	return reasons
}

// ConfirmUpgrade implements packages.Upgrader.
func (m *Manager) ConfirmUpgrade(ctx context.Context, of *patchset.Job) error {
	prepared, err := of.Plan()
	if err != nil {
		return err
	}
	if err := syncTree(of.Dir); err != nil {
		return fmt.Errorf("write the packages to the disk: %w", err)
	}
	j := &job{Manager: m, Job: of, plan: &patchset.Plan{}}
	if err := j.readInstalled(ctx); err != nil {
		return err
	}
	if err := j.planWith(ctx, prepared.Options...); err != nil {
		return err
	}
	if !slices.Equal(j.plan.Changes, prepared.Changes) {
		return j.notReady("the machine's packages have changed since the download: try again")
	}
	if prepared.Continues {
		return nil
	}
	needs, err := j.measure(ctx)
	if err != nil {
		return err
	}
	needs.Download = 0
	return j.notReady(slices.Concat(j.release().Obstacles(ctx), j.release().PlanObstacles(ctx, needs))...)
}

// syncTree makes apt's downloads survive a power cut.
func syncTree(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return durable.SyncDir(path)
		case entry.Type().IsRegular():
			return durable.SyncFile(path)
		}
		return nil
	})
}

// SwitchSources implements packages.Upgrader.
func (m *Manager) SwitchSources(ctx context.Context, of *patchset.Job) error {
	plan, err := of.Plan()
	if err != nil {
		return err
	}
	if !plan.Continues {
		if err := durable.WriteJSON(of.FirstPlan, plan); err != nil {
			return err
		}
	}
	j := &job{Manager: m, Job: of}
	next, err := j.release().Sources(ctx)
	if err != nil {
		return err
	}
	return wrap("change the machine's repositories", next.Switch())
}

// firstPlan returns the plan that SwitchSources has kept, or an empty one.
func (j *job) firstPlan() (*patchset.Plan, error) {
	plan := &patchset.Plan{}
	err := durable.ReadJSON(j.FirstPlan, 2*api.MaxPatchSet, plan)
	if errors.Is(err, fs.ErrNotExist) {
		return plan, nil
	}
	return plan, wrap("read the plan of the unfinished upgrade", err)
}
