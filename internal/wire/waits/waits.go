// Package waits says why a command waits, and until when. It has the table of all waits, and the one calendar of windows
// and freezes.
//
// It must never decide: the state orders the machines, a node chooses what to send, and an agent what is safe now.
package waits

import (
	"cmp"
	"maps"
	"slices"

	"redflag/api"
	"redflag/internal/wire/protocol"
)

// The codes of waits. Operators' programs read them, so they never change.
const (
	RolloutWindow api.WaitCode = "rollout_window"
	Window        api.WaitCode = "window"
	OwnWindow     api.WaitCode = "own_window"
	Freeze        api.WaitCode = "freeze"
	FetchWindow   api.WaitCode = "fetch_window"
	DataCap       api.WaitCode = "allowance"
	Retry         api.WaitCode = "retry"
	NextPoll      api.WaitCode = "next_poll"
	CatchUp       api.WaitCode = "catch_up"

	Wave     api.WaitCode = "wave"
	Turn     api.WaitCode = "turn"
	Behind   api.WaitCode = "behind"
	Hold     api.WaitCode = "hold"
	Gate     api.WaitCode = "gate"
	Busy     api.WaitCode = "busy"
	Memory   api.WaitCode = "memory"
	NoNode   api.WaitCode = "no_node"
	Offline  api.WaitCode = "offline"
	Other    api.WaitCode = "other"
	Release  api.WaitCode = "release"
	Unread   api.WaitCode = "unread"
	Bringing api.WaitCode = "bringing"

	Stopped     api.WaitCode = "stopped"
	Blocked     api.WaitCode = "blocked"
	Broken      api.WaitCode = "broken"
	Disk        api.WaitCode = "disk"
	Degraded    api.WaitCode = "degraded"
	Missing     api.WaitCode = "missing"
	Never       api.WaitCode = "never"
	Unsupported api.WaitCode = "unsupported"
)

// table has, for each code, what ends the wait, and its words where there are no better ones.
var table = map[api.WaitCode]struct {
	endsBy api.WaitEnd
	words  string
}{
	RolloutWindow: {api.EndsByTime, "the maintenance window of the rollout is closed"},
	Window:        {api.EndsByTime, "the maintenance window of the agent is closed"},
	OwnWindow:     {api.EndsByTime, "the machine's own maintenance window is closed"},
	Freeze:        {api.EndsByTime, "changes are frozen"},
	FetchWindow:   {api.EndsByTime, "the fetch window of the rollout is closed"},
	DataCap:       {api.EndsByTime, "the download does not fit into the site's data cap (its monthly allowance)"},
	Retry:         {api.EndsByTime, "it failed and will be retried"},
	NextPoll:      {api.EndsByTime, "it goes on with the agent's next poll"},
	CatchUp:       {api.EndsByTime, "the machine is late, and its policy's next run can replace its sets by one"},

	Wave:     {api.EndsByMachines, "the agent is in a later wave"},
	Turn:     {api.EndsByMachines, "another machine has the turn"},
	Behind:   {api.EndsByMachines, "behind another command"},
	Hold:     {api.EndsByMachines, "the machine is held"},
	Gate:     {api.EndsByMachines, "a gate of the rollout is closed"},
	Busy:     {api.EndsByMachines, "the node is busy and sets the pace: it has told this machine when to come back"},
	Memory:   {api.EndsByMachines, "the machine is short of memory for a delta that it has fetched; to fetch the whole file, set agent.deltas=never"},
	NoNode:   {api.EndsByMachines, "no node can be reached"},
	Offline:  {api.EndsByMachines, "the agent is offline"},
	Other:    {api.EndsByMachines, "the agent has a reason that this version does not know"},
	Release:  {api.EndsByMachines, "the patch set is for another release of the operating system"},
	Unread:   {api.EndsByMachines, "versions are blocked, and no node has read yet whether the patch set has one"},
	Bringing: {api.EndsByMachines, "no running node has a file, and a machine that has it brings it back"},

	Stopped:     {api.EndsByPerson, "the rollout is stopped"},
	Blocked:     {api.EndsByPerson, "the patch set has a blocked version"},
	Broken:      {api.EndsByPerson, "another machine of its group is broken"},
	Disk:        {api.EndsByPerson, "the disk has no room"},
	Degraded:    {api.EndsByPerson, "the machine is degraded"},
	Missing:     {api.EndsByPerson, "no running node has a file, and no machine can bring it"},
	Never:       {api.EndsByPerson, "its windows are not open together again; change them, or abort the rollout"},
	Unsupported: {api.EndsByPerson, "the agent is too old for this command; update it: redflag agents update"},
}

// Codes returns all codes.
func Codes() []api.WaitCode { return slices.Sorted(maps.Keys(table)) }

// For returns the wait with a code. The zero api.Wait is none.
func For(code api.WaitCode) api.Wait { return Because(code, "") }

// Because returns a wait with its own words. A code of a later version becomes Other.
func Because(code api.WaitCode, reason string) api.Wait {
	row, known := table[code]
	if !known {
		code, row = Other, table[Other]
	}
	return api.Wait{Code: code, Reason: cmp.Or(reason, row.words), EndsBy: row.endsBy}
}

// Of returns a wait as a node tells it about a command.
func Of(commandID string, w api.Wait) api.Waiting {
	return api.Waiting{CommandID: commandID, Reason: w.Reason, Code: w.Code, Machine: w.Machine}
}

// Told returns the wait that an agent or a node has told. Without a code it counts as a closed gate.
func Told(code api.WaitCode, reason string) api.Wait { return Because(cmp.Or(code, Gate), reason) }

// OfCommand returns the wait of a command as a node has listed it.
func OfCommand(c *api.Command) api.Wait {
	if c.Wait == nil {
		return api.Wait{}
	}
	return *c.Wait
}

// TooOld returns the wait of a kind of command on an agent with a number of package protocol, or no wait if the agent
// can carry it out. An agent that no node has seen has the number 0, and is taken to be current.
func TooOld(kind api.Kind, number int) api.Wait {
	if number == 0 || number >= protocol.Lowest(kind) {
		return api.Wait{}
	}
	return For(Unsupported)
}

// IsCalendar reports whether a Calendar gives a code.
func IsCalendar(code api.WaitCode) bool {
	return code == RolloutWindow || code == Window || code == OwnWindow || code == Freeze
}

// IsVerdict reports whether the replicated state alone decides a code, so that it knows better than an agent's last poll.
func IsVerdict(code api.WaitCode) bool {
	return slices.Contains([]api.WaitCode{Stopped, Wave, Blocked, Unread, Release, CatchUp}, code)
}

// AtGates returns why a machine does not pass gates with a payload of some bytes, if it does not. r may be nil.
func AtGates(g api.Gates, r *api.Readiness, payload int64) api.Wait {
	reason := g.Closed(r, payload)
	switch {
	case reason == "":
		return api.Wait{}
	case r == nil:
	case len(r.Blocked) > 0 && r.Blocked[0].Gate == api.GateHold:
		return Because(Hold, reason)
	case len(r.Blocked) > 0:
		return Because(OwnWindow, reason)
	case r.Degraded != "":
		return Because(Degraded, reason)
	case r.DiskFree != nil && reason == (api.Gates{DiskFree: g.DiskFree}).Closed(r, payload):
		return Because(Disk, reason)
	}
	return Because(Gate, reason)
}
