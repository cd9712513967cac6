package patchset

import (
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/secreturl"
)

const (
	// MaxFaults limits the faults that are read from one output.
	MaxFaults = api.MaxPatchNotes
	// maxWords and maxWordLines limit what a fault has of a script's output, in bytes and in lines.
	maxWords     = 600
	maxWordLines = 8
)

// Fault is a package that a package manager names as the cause of a failure.
type Fault struct {
	Name string `json:"name"`
	// Reason has the words of the package manager, and those of the package's script.
	Reason string `json:"reason"`
	// Script says that the package has failed even if its new version is installed: rpm goes on after a failed script.
	Script bool `json:"script,omitempty"`
	// FiredBy is the package that has fired a trigger of rpm, as NAME-VERSION, of which the output may lack the end.
	FiredBy string `json:"-"`
}

func (f Fault) String() string { return f.Name + ": " + f.Reason }

// LastWords returns the end of a script's output in one line.
func LastWords(lines []string) string {
	var last []string
	for _, line := range slices.Backward(lines) {
		if len(last) == maxWordLines {
			break
		}
		if line = strings.TrimSpace(line); line != "" {
			last = append(last, secreturl.Redact(line))
		}
	}
	slices.Reverse(last)
	words := strings.Join(last, "; ")
	return strings.ToValidUTF8(words[max(0, len(words)-maxWords):], "")
}

// Blame adds faults to the stored plan, so that Observe tells the packages that have failed from those that were
// only held up by them.
func (j *Job) Blame(faults []Fault) error {
	if len(faults) == 0 {
		return nil
	}
	p, err := j.Plan()
	if err != nil {
		return err
	}
	p.Faults = faults
	p.Returns = slices.ContainsFunc(p.All(), func(c api.PackageChange) bool {
		_, blamed := p.FaultOf(c.Name)
		return blamed && c.Installed == "" && !j.Set.Closed
	})
	return durable.WriteJSON(j.File+suffixPlan, p)
}

// FaultOf returns the fault of a package, if it has one.
func (p *Plan) FaultOf(name string) (Fault, bool) {
	i := slices.IndexFunc(p.Faults, func(f Fault) bool { return f.Name == name })
	if i < 0 {
		return Fault{}, false
	}
	return p.Faults[i], true
}

// Observe returns the result of an installed plan. has reports whether the machine has a
// change and, if not, which version it has instead.
func (p *Plan) Observe(has func(api.PackageChange) (instead string, ok bool)) *api.PatchResult {
	out := p.Result
	out.Installed, out.Removals, out.Companions = 0, nil, nil
	out.Failed, out.Kept = slices.Clone(out.Failed), slices.Clone(out.Kept)
	out.Unused = slices.DeleteFunc(slices.Clone(out.Unused), func(c api.PackageChange) bool { _, gone := has(c); return !gone })
	var culprits, heldUp []api.PackageChange
	for _, c := range slices.Concat(p.All(), p.Repeats) {
		instead, ok := has(c)
		fault, blamed := p.FaultOf(c.Name)
		lacking := api.PackageChange{Name: c.Name, Arch: c.Arch, Installed: instead, Version: c.Version}
		switch {
		case blamed && (fault.Script || !ok):
			culprits = append(culprits, lacking)
			addFailed(&out, lacking, fault.Reason)
		case !ok:
			heldUp = append(heldUp, lacking)
		case c.Version == "":
			out.Removals = append(out.Removals, c)
		default:
			out.Installed++
		}
	}
	for _, c := range heldUp {
		if len(culprits) == 0 || p.Returns {
			addFailed(&out, c, "the package manager did not install it")
		} else if c.Version != "" && len(out.Kept) < api.MaxPatchNotes { // nodes do not trust Failed in a result that is cut
			out.Kept = append(out.Kept, keptPackage(c, api.KeptOther, "held up or undone by the failure of "+Names(culprits)))
		}
	}
	return &out
}

func addFailed(result *api.PatchResult, c api.PackageChange, reason string) {
	if !slices.ContainsFunc(result.Failed, func(k api.KeptPackage) bool { return k.Name == c.Name && k.Arch == c.Arch }) {
		result.Failed = append(result.Failed, keptPackage(c, api.KeptOther, reason))
	}
}
