package execute

import (
	"redflag/agent/install"
	"redflag/agent/journal"
)

// taskState says what a task is doing, and so which resources it keeps from other tasks. It is not stored in the journal:
// stateAtStart derives it.
type taskState int

const (
	stateWaiting     taskState = iota // between two attempts; task.needs says for what
	stateWorking                      // an attempt verifies, plans or scans
	stateFetching                     // an attempt downloads
	stateRepairing                    // an attempt downloads, and has had to finish the work of an interrupted dpkg for that
	stateBeginning                    // an attempt stages its change, and asks the nodes and the hooks
	stateChanging                     // an attempt installs, reboots, checks or undoes
	stateRebootWaits                  // the install is done, and the machine is in service until it may reboot
	stateInterrupted                  // the agent has stopped during the change
	stateAtReboot                     // the agent has stopped at the change's reboot, which may have happened
)

// event moves a task to another state.
type event int

const (
	attemptBegins event = iota
	fetchBegins
	fetchEnds
	machineTaken
	changeBegins
	repairBegins // the change is only a repair, after which the command can still be stopped
	changePutOff // nothing has changed, or all is undone
	rebootPutOff
)

// right is a resource or a guarantee that a task has in some of its states.
type right int

const (
	useOfFiles    right = 1 << iota // of its artifact
	useOfLink                       // as one of maxDownloads
	useOfMachine                    // no other task changes or scans it
	uncancellable                   // nothing cancels the command
)

type moves map[event]taskState

// states has the rights of a task in each state, and the events that end the state. Other events change nothing. A
// command can finish in any state.
var states = [...]struct {
	rights right
	next   moves
}{
	stateWaiting:     {0, moves{attemptBegins: stateWorking}},
	stateWorking:     {useOfFiles, moves{fetchBegins: stateFetching, machineTaken: stateBeginning, changePutOff: stateWaiting}},
	stateFetching:    {useOfFiles | useOfLink, moves{fetchEnds: stateWorking, machineTaken: stateRepairing}},
	stateRepairing:   {useOfFiles | useOfLink | useOfMachine, moves{fetchEnds: stateBeginning}},
	stateBeginning:   {useOfFiles | useOfMachine, moves{fetchBegins: stateFetching, changeBegins: stateChanging, changePutOff: stateWaiting}},
	stateChanging:    {useOfFiles | useOfMachine | uncancellable, moves{repairBegins: stateBeginning, changePutOff: stateWaiting, rebootPutOff: stateRebootWaits}},
	stateRebootWaits: {uncancellable, moves{attemptBegins: stateChanging}},
	stateInterrupted: {uncancellable, moves{attemptBegins: stateChanging}},
	stateAtReboot:    {uncancellable, moves{attemptBegins: stateChanging}},
}

// stateAtStart returns the state in which a task begins, from what its journal entry says about an interrupted change.
func stateAtStart(en *journal.Entry) taskState {
	switch {
	case !en.Irreversible():
		return stateWaiting
	case en.Install != nil && en.Install.Stage == install.StageRebooting:
		return stateAtReboot
	}
	return stateInterrupted
}

// applyEvent moves a task to the state that follows an event. An event that its state does not expect changes nothing. The caller holds
// Executor.mu.
func (t *task) applyEvent(ev event) {
	if next, ok := states[t.state].next[ev]; ok {
		t.state = next
	}
	t.updateTerms()
}

// hasRight reports whether the task's current state gives it a right, such as the use of the link. The caller holds Executor.mu.
func (t *task) hasRight(r right) bool { return states[t.state].rights&r != 0 }
