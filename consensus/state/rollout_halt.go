package state

import (
	"fmt"
	"strings"

	"redflag/api"
)

// haltRow says why a rollout has stopped by itself.
type haltRow struct {
	Cause   haltCause `cbor:"1,keyasint"`
	Wave    int       `cbor:"2,keyasint"` // counts from 1
	Agents  int       `cbor:"3,keyasint"` // agents that failed or succeeded, depending on Cause
	Of      int       `cbor:"4,keyasint"`
	Percent int       `cbor:"5,keyasint"`           // the limit of the plan
	By      string    `cbor:"6,keyasint,omitempty"` // the newer version, or the other rollout
}

type haltCause int

// The causes. A number is never reused.
const (
	haltFailed       haltCause = 1 // more agents failed than the plan allows
	haltUnsuccessful haltCause = 2 // the wave is finished, and too few agents succeeded
	haltLate         haltCause = 3 // more late machines failed than the plan allows
	haltUntried      haltCause = 4 // no machine of a wave with fixed members runs the new version
	haltReplaced     haltCause = 5 // a newer version arrived before any machine had tested this one; the rollout pauses
	haltOfOther      haltCause = 6 // another rollout of the version has halted; the rollout pauses
)

const (
	textFailed       = "wave %d: %d of %d finished agents failed, more than %d %%"
	textUnsuccessful = "wave %d ended with %d of %d agents succeeded, %d %% are needed"
	textLate         = "%d of %d late machines failed within a week, more than %d %%"
	textUntried      = "wave %d has proved nothing, because none of its machines runs the change; start again with other canaries, or resume to go on without proof"
	textReplaced     = "replaced by %s before it was proved; to resume would go on without proof"
	textOfOther      = "another rollout of this version has halted"
)

func (h *haltRow) text() string {
	switch h.Cause {
	case haltLate:
		return fmt.Sprintf(textLate, h.Agents, h.Of, h.Percent)
	case haltUntried:
		return fmt.Sprintf(textUntried, h.Wave)
	case haltReplaced:
		return fmt.Sprintf(textReplaced, h.By)
	case haltOfOther:
		return textOfOther
	case haltUnsuccessful:
		return fmt.Sprintf(textUnsuccessful, h.Wave, h.Agents, h.Of, h.Percent)
	case haltFailed:
	}
	return fmt.Sprintf(textFailed, h.Wave, h.Agents, h.Of, h.Percent)
}

// isOfOther reports whether a rollout has stopped only because another one has halted. h may be nil.
func (h *haltRow) isOfOther() bool { return h != nil && h.Cause == haltOfOther }

// reason returns why a rollout is paused or halted, as text.
func (p *progressRow) reason() string {
	if p.Halt != nil {
		return p.Halt.text()
	}
	return p.Reason
}

// causeOf returns what has paused or halted a rollout, or "" in any other state.
func causeOf(state api.RolloutState, reason string, halt *haltRow) api.RolloutCause {
	switch {
	case state == api.RolloutHalted && halt != nil && halt.Cause == haltUntried:
		return api.RolloutUnproved
	case state == api.RolloutHalted:
		return api.RolloutByFailures
	case state != api.RolloutPaused:
		return ""
	case halt.isOfOther():
		return api.RolloutWithOther
	case halt != nil, strings.HasSuffix(reason, replacedWave):
		return api.RolloutReplaced
	case reason == restoreReason:
		return api.RolloutRestored
	}
	return api.RolloutByOperator
}

// haltRollout stops a rollout automatically, and stores the reason.
func (t *tx) haltRollout(a *activeRollout, why haltRow) {
	t.stopRollout(a, stopRow{State: api.RolloutHalted, Halt: &why})
}
