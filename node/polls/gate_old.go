package polls

import (
	"cmp"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/wire/protocol"
	"redflag/internal/wire/waits"
)

// An agent below protocol.Calendars gets windows that it knows, which are open more often than the real ones. The node
// makes up for that: it sends the command only while the real calendar is open, and the agent must ask before it begins.

// isBlind reports whether the agent does not know the real calendar of a rollout.
func (g *gate) isBlind(plan *api.Plan) bool {
	if g.seen.Protocol >= protocol.Calendars {
		return false
	}
	ofSettings, _ := g.settings.Windows(api.SettingWindows)
	return waits.NeedsNewWindows(plan.Windows, g.seen.LastPoll) || waits.HasNewWindows(plan.FetchWindows) || waits.NeedsNewWindows(ofSettings, g.seen.LastPoll)
}

// needsCalendar reports whether a command has a step for which an agent does not ask: a restart after its install, or a download
// in a window.
func (g *gate) needsCalendar(c *api.Command, plan *api.Plan) bool {
	return len(plan.FetchWindows) > 0 || (c.Kind != api.KindReboot && g.reboots(c.Kind, c.Artifact, cmp.Or(c.Undoes, c.Version)) != api.RebootNever)
}

// windowsFor returns the windows of a rollout in a form that the agent knows. One of protocol.First gets those in which
// it may restart, and monthly ones as weekly ones.
func (g *gate) windowsFor(plan *api.Plan) string {
	if g.seen.Protocol >= protocol.Calendars {
		return api.FormatWindows(plan.Windows)
	}
	windows := waits.OldWindows(plan.Windows, g.seen.LastPoll)
	if !g.followsTerms {
		ofSettings, _ := g.settings.Windows(api.SettingWindows)
		ofSettings = waits.OldWindows(ofSettings, g.seen.LastPoll)
		if len(windows) == 0 && slices.ContainsFunc(ofSettings, func(w api.Window) bool { return w.Week != 0 }) {
			windows = ofSettings
		}
		for i := range windows {
			windows[i].Week = 0
		}
	}
	return api.FormatWindows(windows)
}

const crossesRelease = "a repository of the machine is for another release, and its agent cannot skip it; correct the machine's list of repositories, or upgrade the agent"

// wouldCrossRelease reports whether an agent below protocol.Releases would use an index that is not for its machine.
func (g *gate) wouldCrossRelease(c *api.Command) bool {
	installsSet := c.Kind == api.KindInstall && c.Artifact == api.PatchesArtifact
	return installsSet && g.seen.Protocol < protocol.Releases && g.hasForeignSource(g.seen.AgentID, c.Version)
}

const rejectsUpgrade = "the agent is too old for a release upgrade; upgrade the agent"

// wouldRejectUpgrade reports whether an agent below protocol.Releases would fail, because it cannot read a set.
func (g *gate) wouldRejectUpgrade(c *api.Command) bool {
	readsSet := c.Artifact == api.PatchesArtifact && c.Kind.NeedsVersion()
	return readsSet && g.seen.Protocol < protocol.Releases && g.isUpgrade(c.Version)
}

// wouldNotRestart reports whether an agent below protocol.Restarts would install a version, and leave the old one running.
func (g *gate) wouldNotRestart(c *api.Command) bool {
	isOld := g.seen.Protocol < protocol.Restarts
	return isOld && c.Kind == api.KindInstall && len(g.restartsServices(c.Artifact, c.Version)) > 0
}

func cannotRestart(services []string) string {
	return "the agent is too old to restart " + strings.Join(services, ", ") + "; upgrade the agent"
}

// wouldIgnoreExclusion returns why an agent below protocol.Exclusions must not begin a command, or no wait.
func (g *gate) wouldIgnoreExclusion(kind api.Kind, artifact, version string) api.Wait {
	installsSet := kind == api.KindInstall && artifact == api.PatchesArtifact
	if !installsSet || g.seen.Protocol >= protocol.Exclusions {
		return api.Wait{}
	}
	what := g.excludedIn(g.seen.AgentID, version)
	if what == "" {
		return api.Wait{}
	}
	return waits.Because(waits.Unsupported, "the agent is too old to leave out "+what+", which is excluded; upgrade the agent, or use a set without it")
}

// oldForms are the bits of a version of settings that say for which year waits.OldSettings has made them. No log index has
// these. So an agent gets its settings again each year, and when it is upgraded.
const (
	oldFormsShift = 52
	oldForms      = (1<<11 - 1) << oldFormsShift
)

// versionFor returns the version by which an agent knows its settings.
func versionFor(seen *api.Presence, settings api.Settings) uint64 {
	if seen.Protocol < protocol.Calendars && waits.HasNewForms(settings) {
		return settings.Version | uint64(seen.LastPoll.Year())<<oldFormsShift&oldForms
	}
	return settings.Version
}

// newSettings returns the settings of an agent in a form that it knows.
func newSettings(seen *api.Presence, settings api.Settings) *api.AgentSettings {
	settings.Version = versionFor(seen, settings)
	if settings.Version&oldForms != 0 {
		settings = waits.OldSettings(settings, seen.LastPoll)
	}
	return new(api.NewAgentSettings(settings))
}
