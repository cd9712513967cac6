package api

import (
	"fmt"
	"time"
)

// A wave proves a version only through machines that have changed and are still there. The types of
// this file tell a rollout when a machine begins to change, and how the machine is afterwards.

// QueryAnnounces is the query parameter of a poll with which an agent promises to follow Command.Announce,
// Command.Terms and PollResponse.Soak.
const QueryAnnounces = "announces"

// AnnounceRule says what an agent does before a command changes its machine.
type AnnounceRule string

// The rules. Without one, the agent announces nothing.
const (
	// AnnounceTell makes the agent announce the change. The agent goes ahead if no node answers.
	AnnounceTell AnnounceRule = "tell"
	// AnnounceAsk makes the agent wait for the answer, because another agent may have its place in the wave.
	AnnounceAsk AnnounceRule = "ask"
)

// Change is the announcement of a step that changes a machine or, with PhaseQueued and PhaseWaiting, that
// a command has to wait. An agent repeats it in Progress until a response has its command in Proceed or GiveBack.
type Change struct {
	Phase Phase `json:"phase"`
	// Asks reports that the command has changed nothing yet, so that the agent can still give it back.
	Asks bool `json:"asks,omitempty"`
}

// SoakReport is the latest result of an agent's checks during the soak of a command.
type SoakReport struct {
	CommandID string `json:"command_id"`
	// Problem says why the machine has failed its soak. It is empty while the machine is well. If the machine
	// undoes the change, it reports again with the result.
	Problem string `json:"problem,omitempty"`
	// Repaired means that the machine works again in spite of Problem: its checks pass, and what had died runs, whether it
	// has undone the change or somebody has fixed it. Nodes keep asking about a command for as long as its machine keeps
	// others waiting, also about one that has failed.
	Repaired bool `json:"repaired,omitempty"`
}

// ConcernKind says what has become of an agent after it began to change.
type ConcernKind string

// The kinds of concern.
const (
	ConcernUnwell   ConcernKind = "unwell"   // it failed its soak
	ConcernLost     ConcernKind = "lost"     // it has been silent for SettingLostAfter, and counts as failed
	ConcernSilent   ConcernKind = "silent"   // it does not poll, and keeps its place in the wave
	ConcernReturned ConcernKind = "returned" // it was lost, and polls again
)

// Concern is what a rollout knows about an agent beyond the state of the agent's command.
type Concern struct {
	AgentID string      `json:"agent_id"`
	Kind    ConcernKind `json:"kind"`
	Since   time.Time   `json:"since"` // when the concern began
	// State is the state of the command, and Phase the last step that the agent has announced.
	State State `json:"state"`
	Phase Phase `json:"phase,omitempty"`
	// Problem says why the agent failed its soak.
	Problem string `json:"problem,omitempty"`
	// Summary says all of this in one line.
	Summary string `json:"summary"`
}

// Describe sets the texts of r that depend on the time: Waiting, and the summaries of Concerns.
func (r *Rollout) Describe(now time.Time) {
	stopped := r.State == RolloutPaused || r.State == RolloutHalted // it stays so after it has finished
	ended := r.IsOver() || (stopped && r.Unfinished()+r.Soaking == 0)
	for i := range r.Concerns {
		r.Concerns[i].Summary = r.Concerns[i].summary(now, ended)
	}
	r.Waiting = r.WaitingFor(now)
}

// summary describes c. A rollout that has ended no longer follows its agents.
func (c *Concern) summary(now time.Time, ended bool) string {
	silent := fmt.Sprintf("%s has been silent for %s %s", c.AgentID, roughly(now.Sub(c.Since)), c.lastStep())
	if ended {
		silent = fmt.Sprintf("%s had been silent %s when the rollout ended", c.AgentID, c.lastStep())
	}
	switch c.Kind {
	case ConcernUnwell:
		return c.AgentID + " failed its soak: " + c.Problem
	case ConcernLost:
		return silent + ", and counts as failed"
	case ConcernSilent:
		return silent
	case ConcernReturned:
		return c.AgentID + " is back, and " + c.result()
	}
	return c.AgentID + " is " + string(c.Kind)
}

func (c *Concern) result() string {
	switch {
	case c.State == StateTimedOut:
		return "its command had timed out"
	case c.State.Terminal():
		return "its command has succeeded"
	}
	return "has not finished its command yet"
}

func (c *Concern) lastStep() string {
	switch {
	case c.State == StateSucceeded || c.State == StateKeptBack:
		return "in its soak"
	case c.State == StatePending:
		return "since its first try failed"
	case c.Phase == PhaseRebooting:
		return "since it began to reboot"
	case c.Phase == PhaseWaiting:
		return "while it waits for a maintenance window"
	case c.Phase == PhaseRunning:
		return "since it began to run the module"
	case c.Phase == "":
		return "since it received the command"
	}
	return "since it began to install"
}

// roughly renders a duration for people: "40 s", "4 min" or "3 h 5 min".
func roughly(d time.Duration) string {
	switch d = max(d, 0); {
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	}
	return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
}
