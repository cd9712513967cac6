package patchset

import (
	"fmt"
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
)

// suffixPlan is the suffix of the plan's file, which is stored next to the patch set's file.
const suffixPlan = ".plan"

// Plan is what a package manager does with a patch set on one machine.
type Plan struct {
	// Changes lists everything that the package manager will do, including new packages and removals.
	Changes []api.PackageChange `json:"changes"`
	// Begun is copied from the Job.
	Begun []api.PackageChange `json:"begun,omitempty"`
	// Kernels are old kernels that are removed along with the changes. Unneeded are the packages that only
	// the replaced versions needed; they are removed once the machine has passed its checks.
	Kernels  []api.PackageChange `json:"kernels,omitempty"`
	Unneeded []api.PackageChange `json:"unneeded,omitempty"`
	// Saved are the files in Job.Saved that a rollback of the plan needs.
	Saved []string `json:"saved,omitempty"`
	// Undo is the inverse of Changes and Unneeded. In the plan of a rollback with apt it is copied from the Job.
	Undo []Undo `json:"undo,omitempty"`
	// Result has what is left out, and why.
	Result api.PatchResult `json:"result"`
	// Used are the URLs of the sources that apt has read. Only the planning needs them.
	Used []string `json:"-"`
	// Files are the SHA-256 of the packages that the package manager has chosen, if it had a choice, such as between the
	// variants of an architecture. Only the planning needs them.
	Files []string `json:"-"`
	// Wanted are the updates with which the package manager is called, if it takes their names.
	// Erase says that it may remove packages for them.
	Wanted []api.PackageChange `json:"wanted,omitempty"`
	Erase  bool                `json:"erase,omitempty"`
	// Repeats are installed versions that are installed again, because their scripts have failed.
	Repeats []api.PackageChange `json:"repeats,omitempty"`
	// Faults are added after a failure. Returns says that one of them is a new package which the set cannot leave out, because it
	// allows any new package. The updates that it has held up then count as failed too.
	Faults  []Fault `json:"faults,omitempty"`
	Returns bool    `json:"returns,omitempty"`
	// Options are package manager arguments that must be passed again to carry out the plan.
	Options []string `json:"options,omitempty"`
	// Continues says that the plan is the rest of a release upgrade.
	Continues bool `json:"continues,omitempty"`
	// Marks lists the packages of a release upgrade under "manual" or "auto", as apt had them before. New ones are automatic.
	Marks map[string][]api.PackageChange `json:"marks,omitempty"`
}

// All returns the changes since the install began.
func (p *Plan) All() []api.PackageChange {
	rest := slices.DeleteFunc(slices.Clone(p.Changes), func(c api.PackageChange) bool { return Has(p.Begun, c) })
	return slices.Concat(p.Begun, rest)
}

// Empty reports whether the plan changes and continues nothing, and has found no package of the set broken.
func (p *Plan) Empty() bool {
	return !p.Continues && len(p.Changes)+len(p.Begun)+len(p.Repeats)+len(p.Kernels)+len(p.Unneeded)+len(p.Result.Failed) == 0
}

// Keep completes the result of a plan, and stores the plan beside the patch set.
func (j *Job) Keep(p *Plan) error {
	p.Begun = j.Begun
	p.Result.Installed, p.Result.Unused = 0, slices.Concat(p.Kernels, p.Unneeded)
	for _, c := range p.Changes {
		if c.Version != "" {
			p.Result.Installed++
		} else {
			p.Result.Removals = append(p.Result.Removals, c)
		}
	}
	if err := j.remember(p); err != nil {
		return err
	}
	return durable.WriteJSON(j.File+suffixPlan, p)
}

// Plan returns the plan that Keep has stored.
func (j *Job) Plan() (*Plan, error) {
	p := &Plan{}
	if err := durable.ReadJSON(j.File+suffixPlan, 2*api.MaxPatchSet, p); err != nil {
		return nil, fmt.Errorf("read what the patch set changes: %w", err)
	}
	return p, nil
}
