package waits

import (
	"strings"

	"redflag/api"
)

// phrases has a part of each sentence that agents and nodes up to b90709c send without a code. The first match counts.
var phrases = []struct {
	part string
	code api.WaitCode
}{
	{"held by ", Hold},
	{"policy: hold", Hold},
	{"the rollout is paused", Stopped},
	{"the rollout is halted", Stopped},
	{"is blocked, because", Blocked},
	{"to go on without it", Broken},
	{"degraded", Degraded},
	{"disk: ", Disk},
	{"behind ", Behind},
	{"fetch window", FetchWindow},
	{"window of the rollout", RolloutWindow},
	{"window of the agent", Window},
	{"own maintenance window", OwnWindow},
	{"frozen", Freeze},
	{"allowance", DataCap},
	{"will be retried", Retry},
	{"wave", Wave},
	{"has the turn", Turn},
	{"node is busy", Busy},
	{"node", NoNode},
}

// Told returns the wait that an agent or a node has told, with its code or, if it is of an earlier version, without.
func Told(code api.WaitCode, reason string) api.Wait {
	if code != "" {
		return Because(code, reason)
	}
	for _, p := range phrases {
		if strings.Contains(reason, p.part) {
			return Because(p.code, reason)
		}
	}
	return Because(Gate, reason)
}

// OfCommand returns the wait of a command as a node of any version has listed it.
func OfCommand(c *api.Command) api.Wait {
	switch {
	case c.Wait != nil:
		return *c.Wait
	case c.Waiting != "":
		return Told("", c.Waiting)
	}
	return api.Wait{}
}
