package health

import (
	"redflag/consensus/state"
	"redflag/node/events"
)

// Recovery is a state that a cluster does not leave by itself, and the command that helps.
type Recovery struct {
	State  string
	Advice string
}

// The states in which a cluster needs an operator.
const (
	StateExpiredKeys = "the signed root or targets metadata has expired"
	StateNoAdmin     = "no admin is left"
	StateNoQuorum    = "a majority of the voters is lost"
	StateNodeStolen  = "a node was stolen"
	StateNoFiles     = "a node cannot open more files or connections"
)

// Recoveries lists all of them. The health checks take their advice from here. A test puts
// clusters into each state, runs the command and checks that it helps (e2e, TestRecoveries).
var Recoveries = []Recovery{
	{StateExpiredKeys, events.MetadataAdvice(state.RoleRoot, nil)},
	{StateNoAdmin, "redflag operator recover NAME --out FILE"},
	{StateNoQuorum, "redflag node recover --data-dir DIR"},
	{StateNodeStolen, "redflag nodes remove NODE --stolen"},
	{StateNoFiles, "prlimit --pid PID --nofile=LIMIT"},
}

// adviceFor returns the command for a state.
func adviceFor(name string) string {
	for _, r := range Recoveries {
		if r.State == name {
			return r.Advice
		}
	}
	return ""
}
