package apt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/distro/kernelname"
)

// After a failed install, a rollback undoes as little as it can: the broken packages, and those other changes of the set
// without which the machine would have unmet dependencies. Packages of one source often need each other in exactly
// the same version.

var errNoEarlier = errors.New("its previous version was not saved, and no repository has it")

// part plans such a rollback.
type part struct {
	*job

	take []choice // the previous versions that apt can install
	// stuck are the broken packages that the plan leaves out, with the reason.
	stuck []api.KeptPackage
	// unmet is why the plan does not repair the machine's dependencies, or nil.
	unmet error
}

// solvePart plans the rollback of a failed install. It reads the sources only if the saved packages are not enough,
// because the link may be down.
func (j *job) solvePart(ctx context.Context) error {
	if err := j.survey(ctx); err != nil {
		return err
	}
	j.plan.Undo = j.Undo
	p := &part{job: j}
	if err := p.solve(ctx); err != nil || p.complete() {
		return err
	}
	var errLists error
	if !j.allSaved() {
		errLists = j.update(ctx)
		if err := p.solve(ctx); err != nil || p.complete() {
			return err
		}
	}
	if p.tryWhole(ctx) {
		return nil
	}
	j.plan.Result.Kept = p.stuck
	if len(j.plan.Changes) == 0 {
		if err := cmp.Or(errLists, p.unmet); err != nil {
			return err
		}
	}
	return p.pinOnly(j.plan.Changes)
}

func (p *part) complete() bool { return len(p.stuck) == 0 && p.unmet == nil }

// solve plans the rollback of each broken package that can have one.
func (p *part) solve(ctx context.Context) (err error) {
	p.plan.Changes, p.stuck = nil, nil
	if err := p.pin(nil); err != nil {
		return err
	}
	if p.take, err = p.choose(ctx); err != nil {
		return err
	}
	p.unmet = p.add(ctx, nil) // dpkg may have stopped between two packages that need each other
	for _, u := range p.Undo {
		if !patchset.Has(p.Broken, u.PackageChange) || u.Unfinished() || patchset.Has(p.plan.Changes, u.PackageChange) {
			continue
		}
		err := errNoEarlier
		if p.possible(u) {
			err = p.add(ctx, p.changesOf(u.Name))
		}
		if err != nil {
			p.stuck = append(p.stuck, api.KeptPackage{Name: u.Name, Arch: u.Arch, Cause: api.KeptOther, Reason: err.Error()})
		} else {
			p.unmet = nil
		}
	}
	if err := p.pinOnly(p.plan.Changes); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// add extends the plan by some changes, and by all that these need. After an error the plan is as before.
func (p *part) add(ctx context.Context, more []api.PackageChange) error {
	wanted := patchset.Merge(slices.Clone(p.plan.Changes), more)
	for { // each round adds to wanted
		unmet := p.check(ctx, wanted)
		if unmet == nil {
			break
		}
		before := len(wanted)
		for name := range strings.FieldsFuncSeq(unmet.Error(), func(r rune) bool { return strings.ContainsRune(" :;", r) }) {
			wanted = patchset.Merge(wanted, p.changesOf(name))
		}
		if len(wanted) == before {
			return unmet
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	if err := p.pinOnly(wanted); err != nil {
		return err
	}
	if !p.tryPlan(ctx, wanted) {
		return errors.New("apt would change more than " + patchset.Names(wanted))
	}
	return nil
}

// check returns the dependencies that would be unmet after exactly these changes, as an error.
func (p *part) check(ctx context.Context, changes []api.PackageChange) error {
	args := []string{"-o", "APT::Get::CallResolver=false", "-o", "APT::Get::AutoSolving=false", "-o", "APT::Get::Fix-Broken=false", "--remove", "install"}
	for _, c := range changes {
		if c.Version == "" {
			args = append(args, p.key(c.Name, c.Arch)+"-")
		} else {
			args = append(args, p.key(c.Name, c.Arch)+"="+c.Version)
		}
	}
	_, _, err := p.simulate(ctx, args...)
	return err
}

// changesOf returns the possible changes that undo a package in all of its architectures. The packages of a kernel go together.
func (p *part) changesOf(name string) (changes []api.PackageChange) {
	kernel := kernelname.VersionOf(name)
	for _, u := range p.Undo {
		sameKernel := kernel != "" && u.Version == "" && kernelname.VersionOf(u.Name) == kernel
		if (u.Name == name || sameKernel) && p.possible(u) {
			changes = append(changes, u.PackageChange)
		}
	}
	return changes
}

// possible reports whether apt has what it needs for a change.
func (p *part) possible(u patchset.Undo) bool {
	if u.Version == "" || p.newPackages[p.key(u.Name, u.Arch)] == u.Version {
		return true
	}
	return slices.ContainsFunc(p.take, func(c choice) bool { return c.Name == u.Name && c.Version == u.Version })
}

// pinOnly allows apt to downgrade some packages, and no others.
func (p *part) pinOnly(changes []api.PackageChange) error {
	return p.pin(slices.DeleteFunc(slices.Clone(p.take), func(c choice) bool { return !patchset.Has(changes, c.PackageChange) }))
}

// tryWhole replaces the plan with the rollback of the whole set, if that repairs more. Otherwise the machine would
// lose its other updates for nothing.
func (p *part) tryWhole(ctx context.Context) bool {
	before := *p.plan
	err := p.solveUndo(ctx, p.take)
	undoes := func(k api.KeptPackage) bool {
		return patchset.Has(p.plan.Changes, api.PackageChange{Name: k.Name, Arch: k.Arch})
	}
	repairs := slices.ContainsFunc(p.stuck, undoes) || (p.unmet != nil && len(p.plan.Changes) > 0)
	if err == nil && repairs {
		p.plan.Result.Kept = slices.DeleteFunc(p.stuck, undoes)
		return true
	}
	*p.plan = before
	return false
}
