package patchsets

import "redflag/api"

// Approved returns the set that a version of api.PatchesArtifact contains.
func (p *PatchSets) Approved(a api.Artifact) (*api.PatchSet, error) {
	k, err := p.read(a)
	if err != nil {
		p.Payloads.Request(a.InfoHash) // a node that fetches on demand has it the next time
		return nil, api.Errorf(api.CodeUnavailable, "node %s cannot read the patch set %s: %v", p.Replica.ID, a.Version, err).
			WithHint("redflag patches sets shows which regions have it")
	}
	return k.set, nil
}

// ApprovedVersion is Approved for the name of a version.
func (p *PatchSets) ApprovedVersion(version string) (*api.PatchSet, error) {
	a, ok := p.Replica.State().Artifact(api.PatchesArtifact, version)
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "there is no patch set %q", version)
	}
	return p.Approved(a)
}

// Proposed returns a set that Propose has accepted, by its api.ProposalVersion.
func (p *PatchSets) Proposed(version string) (*api.PatchSet, error) {
	c, err := api.ParseProposal(version)
	if err != nil {
		return nil, err
	}
	if file, err := p.Mirror.Content(c); err == nil {
		defer file.Close()
		if set, err := api.ReadPatchSet(file); err == nil { // its error could quote a private file of the mirror
			return set, nil
		}
	}
	return nil, api.Errorf(api.CodeInvalid, "node %s has no such proposal", p.Replica.ID).WithHint("run redflag patches approve again")
}
