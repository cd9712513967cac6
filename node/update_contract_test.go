package node

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/node/web"
)

// These tests pin docs/reference/agent-update.md. A machine may return after years with any agent that was ever released,
// so a failure here is never fixed by changing the test.

func TestRoutesOfTheAgentUpdateStay(t *testing.T) {
	t.Parallel()
	routes := start(t).node.routes()
	for pattern, caller := range map[string]web.Caller{
		"POST /v1/enrol/renew":           web.Strangers,
		"POST /v1/agents/{id}/poll":      web.Agents,
		"GET /v1/tuf/{file}":             web.Members,
		"POST /v1/swarm/{hash}/announce": web.Agents,
		"GET /v1/swarm/{hash}/info":      web.Agents,
		"GET /v1/swarm/{hash}/data":      web.Agents,
	} {
		require.True(t, slices.ContainsFunc(routes, func(r web.Route) bool { return r.Pattern == pattern && r.Caller == caller }), pattern)
	}
}

func TestFieldsOfTheAgentUpdateStay(t *testing.T) {
	for _, c := range []struct {
		value  any
		fields string
	}{
		{api.PollRequest{}, "protocol agent_version activity installed held reports progress readiness machine last_index settings_version trust incidents swarms soaks seeding link started_by"},
		{api.PollResponse{}, "commands accepted rejected cancel next_poll now nodes index settings trust protocol proceed give_back waiting soak"},
		{api.Command{}, "id rollout_id agent_id region retry_of kind artifact version correlation_id state attempt created_at not_before leased_at lease_until started_at deadline ended_at cancel_at cancel_refused failure transfer log phase waiting repeated archived order announce terms"},
		{api.SignedCommand{}, "payload certificate signature"},
		{api.Report{}, "id command_id state at failure transfer log cancel_refused inventory"},
		{api.Failure{}, "class message"},
		{api.Progress{}, "command_id phase transfer waiting code change"},
		{api.Change{}, "phase asks"},
		{api.Terms{}, "gates fetch_ahead fetch_windows urgent turn timeout alone_until holds_end end skips_empty"},
		{api.Waiting{}, "command_id reason code machine"},
		{api.Installed{}, "name version sha256 previous"},
		{api.Readiness{}, "disk_free disk_total load_percent on_battery battery package_lock reboot_pending metered window_open blocked degraded"},
		{api.AgentSettings{}, "version debug download_limit upload_limit values"},
		{api.NodeAddr{}, "id region addr load rtt"},
		{api.TrustSeen{}, "authorities revoked machine csr"},
		{api.TrustNews{}, "authorities_version authorities revoked_version revoked certificate"},
		{api.RenewRequest{}, "agent_id csr"},
		{api.AnnounceRequest{}, "port left"},
		{api.AnnounceResponse{}, "peers rank size interval lease"},
		{api.SwarmPeer{}, "id node addr same_site"},
		{api.TargetCustom{}, "name version file_name info_hash piece_length install coding for"},
	} {
		var have []string
		for _, f := range reflect.VisibleFields(reflect.TypeOf(c.value)) {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			have = append(have, name)
		}
		require.Subset(t, have, strings.Fields(c.fields), "%T", c.value)
	}
	require.Equal(t, api.Kind("update_agent"), api.KindUpdateAgent)
	require.Equal(t, api.InstallType("self"), api.InstallSelf)
	require.Equal(t, "announces", api.QueryAnnounces)
	require.Equal(t, "redflag/9.0.0", api.TargetPath("redflag", "9.0.0"))
}
