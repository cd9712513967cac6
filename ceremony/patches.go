package ceremony

import (
	"context"
	"time"

	"redflag/api"
	"redflag/publish"
)

// Approval approves updates of the operating system: it freezes the package sources, selects
// updates, signs them as a patch set, and waits until every region has the files.
type Approval struct {
	Client   *api.Client
	Machines api.Selector  // whose updates are approved
	Tested   *api.Selector // leaves out what these machines still lack; may be nil
	Rule     publish.PatchRule
	// CVEs limits the rule to the updates that fix one of these.
	CVEs []string
	// Unsure is set by Draft to the number of updates that may fix them without the nodes knowing.
	Unsure int
	// Remove are the names of packages that machines may remove for the updates.
	Remove []string
	// Within is how long machines may take to rehearse.
	Within time.Duration
	// Cache is a folder for the lists of package sources.
	Cache string
	// Progress is called with the number of files that are fetched in a step.
	Progress func(step string, done, total int64)

	offered offered
}

// Draft is what an operator can approve.
type Draft struct {
	api.PatchDraft

	Sources []Source `json:"sources"`
	// Left counts the updates that the rule leaves out.
	Left int `json:"left"`
	// Unknown are updates that the node has named, and that no package source has.
	Unknown []string `json:"unknown,omitempty"`
}

// Draft freezes the package sources and returns the updates that the rule selects. It takes
// versions and files from the sources: what nodes and machines say is only a hint where to look.
func (a *Approval) Draft(ctx context.Context) (*Draft, error) {
	if err := a.Rule.Validate(); err != nil {
		return nil, err
	}
	if err := a.findFixes(ctx); err != nil {
		return nil, err
	}
	d, err := publish.DraftPatchSet(ctx, a.Client, a.Machines, a.Tested, func(done, total int64) { a.Progress("indexes", done, total) })
	if err != nil {
		return nil, err
	}
	out := &Draft{PatchDraft: d}
	if a.offered, out.Sources, err = a.readSources(ctx, &d.Set); err != nil {
		return nil, err
	}
	out.Set.Packages, out.Pending = []api.PatchPackage{}, []api.PatchPending{}
	for i, x := range d.Set.Packages {
		file, ok := a.offered.find(x.Name, x.Arch, x.Version)
		if !ok {
			out.Unknown = append(out.Unknown, x.Name+" "+x.Version)
			continue
		}
		x.Content = file
		out.Set.Packages, out.Pending = append(out.Set.Packages, x), append(out.Pending, d.Pending[i])
	}
	out.Set.Removals = a.Remove
	out.Left = a.Rule.Select(&out.PatchDraft, time.Now())
	return out, nil
}

// Wait returns when all regions have the files of a set, or when one of them cannot get a file.
func (a *Approval) Wait(ctx context.Context, version string) (api.PatchSetStatus, error) {
	return publish.WaitPatchSet(ctx, a.Client, version, func(done, total int64) { a.Progress("regions", done, total) })
}
