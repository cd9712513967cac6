package metadata

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/wire/ownversion"
	"redflag/trust"
)

// Lacks returns the assigned versions that a machine needs and does not have. seen is its last poll.
func (md *Metadata) Lacks(agentID string, seen *api.Presence) []api.Desired {
	differing := md.replica.State().DesiredVersions(agentID, seen.Installed, true)
	return slices.DeleteFunc(differing, func(d api.Desired) bool { return md.WhyExempt(&d, seen) != "" })
}

// WhyExempt says why a machine does not need the version of the agent that is assigned to it, or "". The binary with
// which a machine was set up is no installed artifact, so the replicated state cannot tell.
func (md *Metadata) WhyExempt(d *api.Desired, seen *api.Presence) string {
	st := md.replica.State()
	if d.Undo || d.Command != "" || seen.LastPoll.IsZero() || !st.AssignsAgentUpdate(d.Rollout) {
		return ""
	}
	if ownversion.AgentAtLeast(seen.Version, d.Version) {
		return "not needed: the machine runs the agent " + seen.Version
	}
	signed := md.signed()[api.TargetPath(d.Artifact, d.Version)]
	if !d.Failed && !runsOn(signed, seen.Machine, st.ReachedOnlyOtherArchitectures(d.Rollout, seen.Machine.Arch)) {
		return "not needed: the binary is for other machines"
	}
	return ""
}

// runsOn reports whether a binary of the agent is for a machine. If no operating system is signed, the name of the file
// tells Windows from the others. If no architecture is signed, newArch says that only other ones have got the binary.
func runsOn(binary api.TargetCustom, m api.Machine, newArch bool) bool {
	signed := cmp.Or(binary.For, &api.TargetFor{})
	if len(signed.OS) == 0 && strings.EqualFold(path.Ext(binary.FileName), ".exe") != (m.OS == "windows") {
		return false
	}
	if len(signed.Arch) == 0 && newArch {
		return false
	}
	target := trust.Target{Custom: binary}
	return target.AppliesTo(trust.Machine{OS: m.OS, Arch: m.Arch, Labels: m.Labels}) == nil
}
