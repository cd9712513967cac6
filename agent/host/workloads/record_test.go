package workloads

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
)

func only(s system.Service) Snapshot {
	s.Name = "web.service"
	return Snapshot{All: map[string]Workload{s.Name: {Service: s}}}
}

func TestVictims(t *testing.T) {
	enabled, byHand := system.Service{Running: true, Enabled: true}, system.Service{Running: true}
	for name, c := range map[string]struct {
		was, now             system.Service
		afterInstall, inSoak bool
	}{
		"crashed":                   {was: enabled, now: system.Service{Failed: true}, afterInstall: true, inSoak: true},
		"crashed, and not enabled":  {was: byHand, now: system.Service{Failed: true}, afterInstall: true, inSoak: true},
		"stopped":                   {was: enabled, afterInstall: true},
		"job has ended":             {was: byHand},
		"has begun to restart":      {was: enabled, now: system.Service{Running: true, Restarts: 2}, afterInstall: true, inSoak: true},
		"has always recycled":       {was: system.Service{Running: true, Enabled: true, Restarts: 1}, now: system.Service{Running: true, Restarts: 2}},
		"crashes, as it once did":   {was: system.Service{Running: true, Restarts: 1}, now: system.Service{Failed: true, Retrying: true}, afterInstall: true, inSoak: true},
		"did not run, and now dies": {now: system.Service{Failed: true}},
	} {
		r := only(c.was).Record()
		require.Equal(t, c.afterInstall, r.Victims([]string{"web.service"}, only(c.now), true) != nil, name)
		require.Equal(t, c.inSoak, r.Victims([]string{"web.service"}, only(c.now), false) != nil, name)
	}
}

// An agent of 1.1.0 has recorded the services before a patch set.
func TestStoredRecordShowsWhatKeptRestarting(t *testing.T) {
	const stored = `{"daemons":{"calm.service":{"name":"calm.service","restarts":2},"web.service":{"name":"web.service","restarts":3}}}`
	var r Record
	require.NoError(t, json.Unmarshal([]byte(stored), &r))
	r.DeriveUnstable()
	require.Equal(t, map[string]int{"web.service": 3}, r.Unstable)
}
