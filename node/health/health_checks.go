package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/node/identity"
	"redflag/node/replica"
)

// lastContactFactor is the number of Raft timeouts by which a message of the leader may be late.
const lastContactFactor = 3

func checkRaft(mon *Monitor, v *healthView) Finding {
	q := quorumOf(len(v.raft.Voters), v.nodes)
	lag := int64(0)
	if leader, ok := v.probes[v.raft.LeaderID]; ok {
		lag = int64(leader.AppliedIndex) - int64(v.raft.AppliedIndex)
	}
	switch most := v.settings.Int(api.SettingHealthRaftLag); {
	case v.cutOff:
		return mon.cutOff(v)
	case v.raft.LeaderID == "":
		detail := "no leader is known"
		if q.lost() {
			detail += "; " + q.loss()
		}
		return Critical(detail, "start the other voters again: see redflag nodes; if a majority is lost for good, stop this node, and then: "+
			strings.Replace(adviceFor(StateNoQuorum), "DIR", mon.replica.DataDir, 1))
	case v.stale > replica.MaxStale:
		return Critical(mon.replica.Silence(), "check the network between this node and "+v.raft.LeaderID)
	case v.overdue > lastContactFactor*mon.cfg.RaftTimeout:
		return Warn(fmt.Sprintf("no contact with the leader: its next message is %s late", v.overdue.Round(time.Millisecond)),
			"check the network between this node and "+v.raft.LeaderID+", and its load")
	case lag > most:
		return Warn(fmt.Sprintf("%d log entries behind the leader", lag), "wait until it catches up; if it does not, check its disk and its network")
	case q.fragile():
		return q.warning()
	default:
		return OK(fmt.Sprintf("the leader is %s, %d of %d voters are alive", v.raft.LeaderID, q.alive, q.voters))
	}
}

func checkGossip(_ *Monitor, v *healthView) Finding {
	var silent []string
	for _, p := range v.nodes {
		if !p.Alive {
			silent = append(silent, p.ID)
		}
	}
	if len(silent) > 0 {
		return Warn("not reachable: "+strings.Join(silent, ", "),
			"start them again, or remove them from the cluster: redflag nodes remove "+silent[0])
	}
	return OK(fmt.Sprintf("%d nodes are alive", len(v.nodes)))
}

func checkDisk(_ *Monitor, v *healthView) Finding {
	least := v.settings.Bytes(api.SettingHealthDiskFree)
	free := api.Bytes(v.disk.free).String() + " free"
	switch slow := v.settings.Duration(api.SettingHealthFsync); {
	case v.disk.err != nil:
		return Critical("the data directory cannot be written: "+v.disk.err.Error(), "check the data directory and its file system")
	case v.disk.free < least:
		return Critical(free, "free disk space: the replicated log must be able to grow")
	case v.disk.free < replica.AmpleDisk(v.settings):
		return Warn(free, "free disk space, or move the data directory to a larger disk")
	case v.disk.fsyncs.median() > slow:
		return Warn(fmt.Sprintf("a synced write took %s", v.disk.fsyncs.median().Round(time.Millisecond)), "move the data directory to a faster disk, or reduce the load of this one")
	default:
		return OK(fmt.Sprintf("%s, a synced write takes %s", free, v.disk.fsyncs[0].Round(100*time.Microsecond)))
	}
}

// checkClock warns if this node's clock differs from those of most other nodes, or shows a time before
// the program was built.
func checkClock(_ *Monitor, v *healthView) Finding {
	if built := identity.BuiltAfter(); v.now.Before(built) {
		return Critical(fmt.Sprintf("the clock says %s, but this program is newer than %s", v.now.UTC().Format(time.DateOnly), built.Format(time.DateOnly)),
			"set the clock, and run a time service such as chrony")
	}
	if len(v.probes) == 0 {
		return OK("there is no other node to compare with")
	}
	skews := make([]time.Duration, 0, len(v.probes))
	for _, p := range v.probes {
		skews = append(skews, p.skew)
	}
	slices.SortFunc(skews, func(a, b time.Duration) int { return int(a.Abs() - b.Abs()) })
	skew := skews[(len(skews)-1)/2].Abs() // most clocks differ at least by this
	most := v.settings.Duration(api.SettingHealthClock)
	detail := fmt.Sprintf("the clock differs by %s from those of most other nodes", skew.Round(time.Millisecond))
	advice := "set the clock, and run a time service such as chrony"
	switch {
	case skew > 10*most:
		return Critical(detail, advice)
	case skew > most:
		return Warn(detail, advice)
	default:
		return OK(fmt.Sprintf("within %s of most other nodes", max(skew.Round(time.Millisecond), time.Millisecond)))
	}
}
