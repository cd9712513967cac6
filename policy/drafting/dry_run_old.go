package drafting

import (
	"strings"

	"redflag/api"
	"redflag/internal/wire/waits"
)

// lacksPermission reports whether a dry run has failed because the agent may not install packages. Agents up to
// 1.0.0 do not report that permission in advance, and say it only in the text of the failure.
func lacksPermission(f *api.Failure) bool {
	return f != nil && strings.Contains(f.Message, waits.MayNotChange)
}

// knowsNoDryRun reports whether a dry run has failed because the agent is older than that kind of command.
func knowsNoDryRun(f *api.Failure) bool {
	return f != nil && strings.Contains(f.Message, string(api.KindRehearsePatches))
}

// knowsNoUpgrade reports whether the answer is from an agent that is older than release upgrades. Such an agent
// refuses the set for having no indexes, or knows no dry run at all.
func (a *Answer) knowsNoUpgrade() bool {
	return strings.Contains(a.Problem, "a patch set has 1 to") || a.Problem == tooOldForDryRun
}
