package patches

import (
	"context"

	"redflag/cmd/redflag/internal/keys"
)

// checkSigner says before the first question that the keys are missing. A timer that exists needs no new signature.
func (s *setup) checkSigner(ctx context.Context) error {
	if s.stage.has(stagedFirstRoot) {
		_, err := keys.Ceremony(s.cmd)
		return err
	}
	return keys.CheckSigner(ctx, s.client, keys.Dir(s.cmd), "")
}
