package health

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/payloads"
)

func checkVersion(mon *Monitor, v *healthView) Finding {
	byVersion := map[string][]string{mon.replica.Version: {mon.replica.ID}}
	for id, p := range v.probes {
		byVersion[p.Version] = append(byVersion[p.Version], id)
	}
	if behind := mon.unannounced(); len(byVersion) == 1 && len(behind) > 0 {
		return Warn("the cluster keeps to the rules of an earlier version, because it has not recorded the upgrade of "+strings.Join(behind, ", "),
			"start and upgrade these nodes, or remove them; if they run this version, their logs say why the cluster refuses their level")
	}
	if len(byVersion) == 1 {
		return OK("all nodes that answer run " + mon.replica.Version)
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		slices.Sort(byVersion[version])
		parts = append(parts, version+" on "+strings.Join(byVersion[version], " and "))
	}
	return Warn("nodes run different versions: "+strings.Join(parts, ", "), "finish the upgrade: one node after another, whenever redflag health has no other warning")
}

// unannounced returns the nodes that keep the cluster below this version's level.
func (mon *Monitor) unannounced() (ids []string) {
	st := mon.replica.State()
	for _, n := range st.Nodes() {
		if st.Level() < state.Level && st.LevelOfNode(n.ID) < state.Level {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// checkConfig compares the Raft timeouts of the nodes with each other and with the settings. A node
// with another timeout than in the settings refuses to vote after its next start. It also warns about
// a voter that should not be one.
func checkConfig(mon *Monitor, v *healthView) Finding {
	wanted := v.settings.Duration(api.SettingClusterRaftTimeout)
	if wanted != 0 && wanted != mon.cfg.RaftTimeout {
		return Critical(fmt.Sprintf("this node runs with --raft-timeout %s, the cluster wants %s", mon.cfg.RaftTimeout, wanted),
			fmt.Sprintf("restart it with --raft-timeout %s: it refuses to vote with another one", wanted))
	}
	var others []string
	for _, id := range slices.Sorted(maps.Keys(v.probes)) {
		if t := time.Duration(v.probes[id].RaftTimeout); t != mon.cfg.RaftTimeout {
			others = append(others, fmt.Sprintf("%s with %s", id, t))
		}
	}
	if len(others) > 0 {
		return Warn(fmt.Sprintf("this node runs with --raft-timeout %s, %s", mon.cfg.RaftTimeout, strings.Join(others, ", ")),
			"start all nodes with the same timeout; the setting cluster.raft_timeout enforces that")
	}
	if conflict, ok := errors.AsType[*api.Error](mon.cfg.CheckOwnVote()); ok && !mon.cfg.NonVoter {
		if self, _ := mon.replica.State().Node(mon.replica.ID); self.NonVoter {
			return Warn("this node stays a non-voter: "+conflict.Message, conflict.Hint)
		}
		return Warn(conflict.Message, conflict.Hint)
	}
	if why := thinLink(mon.replica.ID, v.nodes, mon.cfg.RaftTimeout, mon.downloadLimit); why != "" {
		return Warn("this node votes, but "+why+": a voter exchanges 2 to 5 GB a month while nothing happens, and changes may have to wait for it",
			"if its link is slow or metered, as on a ship, restart it with --non-voter")
	}
	return OK("all nodes that answer have the same Raft timeout")
}

const (
	// farVoter is the longest round trip for which --network wan is made.
	farVoter = 300 * time.Millisecond
	// thinLimit is the download limit up to which a link counts as thin: 2 Mbit/s.
	thinLimit api.Rate = 2_000_000
)

func (mon *Monitor) downloadLimit(n api.Node) api.Rate {
	return mon.replica.State().SettingsFor(api.SettingsTarget{Node: n.ID, Region: n.Region}).Rate(api.SettingNodeDownload)
}

// thinLink says why the voter self seems to be behind a link that is unfit for a voter, or returns "". Nothing tells
// a node whether its link is metered, so it goes by what sets it apart from all other voters.
func thinLink(self string, nodes []api.Node, timeout time.Duration, limit func(api.Node) api.Rate) string {
	i := slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == self && n.Voter && !n.NonVoter })
	others := slices.DeleteFunc(slices.Clone(nodes), func(n api.Node) bool { return n.ID == self || !n.Voter })
	if i < 0 || len(others) == 0 {
		return ""
	}
	// The round trip of a silent voter is 0, so the loss of a near one raises no alarm.
	nearest := slices.MinFunc(others, func(a, b api.Node) int { return cmp.Compare(a.RTT, b.RTT) })
	if rtt := time.Duration(nearest.RTT); rtt > max(farVoter, timeout/10) {
		return fmt.Sprintf("the nearest other voter is %s away", rtt.Round(10*time.Millisecond))
	}
	thin := func(n api.Node) bool { return limit(n) != api.Unlimited && limit(n) <= thinLimit }
	if thin(nodes[i]) && !slices.ContainsFunc(others, thin) {
		return fmt.Sprintf("its %s is %s", api.SettingNodeDownload, limit(nodes[i]))
	}
	return ""
}

func checkSwarm(mon *Monitor, v *healthView) Finding {
	missing := mon.payloads.Incomplete()
	quota, over, _ := mon.payloads.CacheState()
	mon.mu.Lock()
	if missing == 0 {
		mon.behind = time.Time{}
	} else if mon.behind.IsZero() {
		mon.behind = v.now
	}
	since := mon.behind
	mon.mu.Unlock()
	if over > 0 {
		return Warn(fmt.Sprintf("payloads take %s more than node.cache_quota allows, which is %s", api.Bytes(over), api.Bytes(quota)),
			"raise node.cache_quota, or cancel rollouts that are no longer wanted: a node does not evict payloads that a rollout needs or that no other node has")
	}
	if n := mon.cfg.ImagesLeftOut(); n > 0 {
		return Warn(fmt.Sprintf("images of assigned or newest versions that do not fit into half of node.mirror_quota: %d", n),
			"raise node.mirror_quota: machines cannot get these images once their registry has deleted them")
	}
	if missing == 0 {
		return OK(fmt.Sprintf("seeding %d payloads", mon.payloads.Swarm.CountComplete()))
	}
	detail := fmt.Sprintf("%d payloads are not complete on this node", missing)
	late := v.now.Sub(since)
	if late < payloads.FetchPatience {
		return OK(detail + " yet")
	}
	return Warn(detail+" for "+late.Round(time.Second).String(),
		"check that node.download_limit and node.upload_limit are not too low, and that there is free disk space; if no running node has these payloads and no machine brings them, publish them again or withdraw them")
}
