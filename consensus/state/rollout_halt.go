package state

import (
	"fmt"

	"redflag/api"
)

// haltRow says why a rollout has halted.
type haltRow struct {
	Cause   haltCause `cbor:"1,keyasint"`
	Wave    int       `cbor:"2,keyasint"` // counts from 1
	Agents  int       `cbor:"3,keyasint"` // agents that failed or succeeded, depending on Cause
	Of      int       `cbor:"4,keyasint"`
	Percent int       `cbor:"5,keyasint"` // the limit of the plan
}

type haltCause int

// The causes. A number is never reused.
const (
	haltFailed       haltCause = 1 // more agents failed than the plan allows
	haltUnsuccessful haltCause = 2 // the wave is finished, and too few agents succeeded
)

const (
	textFailed       = "wave %d: %d of %d finished agents failed, more than %d %%"
	textFailedOld    = "wave %d: %d of %d ended agents failed, more than %d %%" // below levelHaltWords
	textUnsuccessful = "wave %d ended with %d of %d agents succeeded, %d %% are needed"
)

func (h *haltRow) format(failed string) string {
	if h.Cause == haltUnsuccessful {
		failed = textUnsuccessful
	}
	return fmt.Sprintf(failed, h.Wave, h.Agents, h.Of, h.Percent)
}

// reason returns why a rollout is paused or halted, as text.
func (p *progressRow) reason() string {
	if p.Halt != nil {
		return p.Halt.format(textFailed)
	}
	return p.Reason
}

// halt halts a rollout. Nodes of earlier versions store the reason as text.
func (t *tx) halt(a *activeRollout, p *progressRow, why haltRow) {
	switch {
	case t.uses(levelCodes):
		t.setState(a, p, api.RolloutHalted, "")
		p.Halt, a.reason = &why, why.format(textFailed)
	case t.uses(levelHaltWords):
		t.setState(a, p, api.RolloutHalted, why.format(textFailed))
	default:
		t.setState(a, p, api.RolloutHalted, why.format(textFailedOld))
	}
}

// parseHalt converts the text of a reason to codes. It returns nil if an operator wrote the text.
func parseHalt(reason string) *haltRow {
	for text, cause := range map[string]haltCause{textFailed: haltFailed, textFailedOld: haltFailed, textUnsuccessful: haltUnsuccessful} {
		h := haltRow{Cause: cause}
		if n, _ := fmt.Sscanf(reason, text, &h.Wave, &h.Agents, &h.Of, &h.Percent); n == 4 {
			return &h
		}
	}
	return nil
}
