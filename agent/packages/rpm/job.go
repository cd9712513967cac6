package rpm

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/base/secreturl"
)

// Solver is a package manager that works on frozen repositories.
type Solver interface {
	// Use makes the solver read only these repositories, through a proxy.
	Use(ctx context.Context, repositories []Repository, proxy string, out io.Writer) error
	// Choose returns the versions that the solver would install under the machine's configuration, and
	// keeps back those that an administrator has excluded.
	Choose(ctx context.Context, offered []api.PackageChange) ([]api.PackageChange, error)
	// Simulate returns what the solver would do to install the wanted versions, and its explanation for those
	// it cannot install. With erase it may remove conflicting packages.
	Simulate(ctx context.Context, wanted []api.PackageChange, erase bool) (changes []api.PackageChange, problem string, err error)
	// Fetch downloads the packages of the plan, and checks their signatures.
	Fetch(ctx context.Context, out io.Writer) error
	// FetchRepeats does the same for the packages that the plan installs again.
	FetchRepeats(ctx context.Context, out io.Writer) error
}

// job prepares a patch set.
type job struct {
	*patchset.Job

	solver    Solver
	plan      *patchset.Plan
	frozen    *Frozen
	installed Packages
	offers    map[string]string // see Frozen.offers
}

// Prepare does the work of packages.Patcher.Prepare: it serves the frozen repositories to the
// solver, which plans and then downloads what it would install. The solver shares plan with Prepare.
func Prepare(ctx context.Context, of *patchset.Job, plan *patchset.Plan, solver Solver, all []Repository) (err error) {
	if err := Writable(); err != nil && !of.Ahead {
		return err
	}
	if of.Back && len(of.Set.Packages) == 0 { // it needs no repository, and so no link
		return of.Keep(plan)
	}
	j := &job{Job: of, solver: solver, plan: plan}
	if j.installed, err = Installed(ctx, "rpm"); err != nil {
		return err
	}
	if all, err = j.open(ctx, all); err != nil {
		return err
	}
	proxy, stop, err := j.frozen.Serve(ctx)
	if err != nil {
		return fmt.Errorf("serve the frozen repositories: %w", err)
	}
	defer stop()
	if err = j.use(ctx, all, proxy); err == nil {
		err = j.solve(ctx)
	}
	if err == nil {
		err = j.planRepeats(ctx)
	}
	if missing := j.frozen.Problem(); missing != nil && (err != nil || len(plan.Result.Sources) > 0) {
		return patchset.Missing("a file", missing)
	}
	if err != nil {
		return err
	}
	if err := j.noteUndo(ctx); err != nil {
		return err
	}
	return of.Keep(plan)
}

// open returns the repositories that the set has, and skips the others.
func (j *job) open(ctx context.Context, all []Repository) (frozen []Repository, err error) {
	if j.frozen, err = NewFrozen(j.Job, j.installed); err != nil {
		return nil, err
	}
	for _, r := range all {
		known := slices.DeleteFunc(slices.Clone(j.Set.Indexes), func(i api.FrozenIndex) bool { return !slices.Contains(r.Indexes, i.Origins[0]) })
		if len(known) == 0 {
			j.plan.Result.Sources = append(j.plan.Result.Sources, r.Skipped(j.NotFrozen(r.Skipped("").URL)))
			continue
		}
		if err := j.frozen.Add(ctx, r, known); err != nil {
			return nil, patchset.Missing("the index of repository "+r.ID, err)
		}
		frozen = append(frozen, r)
	}
	if len(frozen) == 0 {
		return nil, patchset.NoSources(api.ErrorRefused, j.plan.Result.Sources)
	}
	return frozen, nil
}

// use has the solver read the repositories, and skips those that it refuses: one whose key has
// expired, for example.
func (j *job) use(ctx context.Context, all []Repository, proxy string) error {
	read := func(some ...Repository) error {
		out := &process.Tail{}
		err := j.solver.Use(ctx, some, proxy, out)
		return because(err, out.String())
	}
	err := read(all...)
	if err != nil {
		all = slices.DeleteFunc(all, func(r Repository) bool {
			err := read(r)
			if err != nil {
				j.plan.Result.Sources = append(j.plan.Result.Sources, r.Skipped(err.Error()))
			}
			return err != nil
		})
		if len(all) == 0 {
			return patchset.NoSources(api.ClassOf(err), j.plan.Result.Sources)
		}
		err = read(all...)
	}
	j.offers = j.frozen.offers(all)
	return err
}

// because adds the error class and the reason from a package manager's output to err.
func because(err error, output string) error {
	if err == nil {
		return nil
	}
	output = secreturl.Redact(output)
	class, reason := Patcher{}.Cause(output)
	return api.Failf(class, "%s (%w)", cmp.Or(reason, strings.TrimSpace(output)), err)
}

// fetchError is because for a download. dnf 5 ends that with a test of the transaction. If rpm refuses a package there, the
// install is left to fail for the same reason, as it does with the other package managers, and to blame that package.
func fetchError(err error, output string) error {
	err = because(err, output)
	if err != nil && api.ClassOf(err) != api.ErrorVerify && len(faultsIn(output)) > 0 {
		return nil
	}
	return err
}

// Writable returns an error if this process may not install packages.
func Writable() error { return patchset.Writable("/usr") }
