package polls

import (
	"context"
	"slices"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/trust"
)

// replaceEarlier ends the commands of an agent for which a newer version has reached it.
func (pl *Polls) replaceEarlier(ctx context.Context, seen *api.Presence) error {
	for _, rivals := range pl.replica.State().CompetingCommands(seen.AgentID) {
		artifact := rivals[0].Command.Artifact
		machine := trust.Machine{OS: seen.Machine.OS, Arch: seen.Machine.Arch, Labels: seen.Machine.Labels}
		if i := slices.IndexFunc(seen.Installed, func(in api.Installed) bool { return in.Name == artifact }); i >= 0 {
			machine.Installed = seen.Installed[i].Version
		}
		for _, entry := range replacements(rivals, machine, pl.metadata.Constraints) {
			res, err := pl.replica.Cluster.Propose(ctx, state.TypeReplaceCommand, entry)
			if err != nil {
				return err
			}
			if res.Err() == nil {
				telemetry.For(ctx, pl.log).Info("command replaced by a newer version", telemetry.KeyAgent, seen.AgentID, telemetry.KeyCommand, entry.CommandID, "rollout", entry.By)
			}
		}
	}
	return nil
}

// replacements returns the entries that leave only the newest of the rivals, and the versions that the
// machine needs on its way there.
func replacements(rivals []state.Rival, machine trust.Machine, constraints func(name, version string) *api.TargetFor) (entries []state.ReplaceCommand) {
	for _, r := range rivals {
		if !r.Replaceable && machine.Installed == "" { // it will not be without the artifact for long
			machine.Installed = r.Command.Version
		}
	}
	replaces := func(newer, r *state.Rival) bool {
		order, err := trust.CompareVersions(newer.Command.Version, r.Command.Version)
		if err != nil || order <= 0 || newer.KeepEarlier {
			return false
		}
		target := trust.Target{Custom: api.TargetCustom{For: constraints(newer.Command.Artifact, newer.Command.Version)}}
		return target.AppliesTo(machine) == nil
	}
	var newer *state.Rival
	for i := range rivals {
		switch r := &rivals[i]; {
		case newer != nil && r.Replaceable && replaces(newer, r):
			entries = append(entries, state.ReplaceCommand{AgentID: r.Command.AgentID, CommandID: r.Command.ID, By: newer.Command.RolloutID})
		case r.Reaches:
			newer = r
		}
	}
	return entries
}
