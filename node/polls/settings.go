package polls

import (
	"encoding/json"
	"hash/maphash"
	"maps"
	"sync"

	"redflag/api"
)

// Each change of a setting, for whichever machines, raises the version of every agent's settings. New settings cost an idle
// agent two handshakes and a whole poll, so an agent whose values are unchanged keeps its earlier version. A node that has not
// seen those values, for example after a restart, sends the settings.

// agentSettings is what a node knows about the settings of one agent.
type agentSettings struct {
	version uint64 // by which the agent knows them
	latest  uint64 // the latest version that has the same values
	sum     uint64 // see sumOf
}

// knownSettings has the agentSettings of each agent. The zero value is ready, and safe for concurrent use.
type knownSettings struct {
	mu sync.Mutex
	by map[string]agentSettings
}

func (k *knownSettings) get(agentID string) agentSettings {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.by[agentID]
}

func (k *knownSettings) put(agentID string, s agentSettings) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.by == nil {
		k.by = map[string]agentSettings{}
	}
	k.by[agentID] = s
}

func (k *knownSettings) sweep(polls func(agentID string) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.by, func(id string, _ agentSettings) bool { return !polls(id) })
}

// settingsToSend returns the settings of an agent with its exclusions, or nil if the version that it has is as good. The
// exclusions are read after the version, so they are never older than it says.
func (pl *Polls) settingsToSend(seen *api.Presence, self *api.Agent, settings api.Settings, has uint64) *api.AgentSettings {
	version := settings.Version
	known := pl.settings.get(seen.AgentID)
	hasKnown := has != 0 && has == known.version
	if hasKnown && version == known.latest {
		seen.SettingsVersion = settings.Version
		return nil
	}
	st := pl.replica.State()
	out := new(api.NewAgentSettings(settings))
	st.ExcludedPackages(seen.AgentID).AddTo(out)
	st.ExclusionEnds(seen.AgentID).AddTo(out)
	next := agentSettings{version: version, latest: version, sum: sumOf(*out)}
	if has != 0 && has == version || hasKnown && next.sum == known.sum {
		next.version = has
		seen.SettingsVersion = settings.Version
		out = nil
	}
	if st.SettingsFor(self.Target()).Version == settings.Version { // otherwise the exclusions may belong to a later version
		pl.settings.put(seen.AgentID, next)
	}
	return out
}

// sumOf identifies the values of settings.
func sumOf(s api.AgentSettings) uint64 {
	s.Version = 0
	b, _ := json.Marshal(s) // it has only strings and numbers
	return maphash.Bytes(hashSeed, b)
}
