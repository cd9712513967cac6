package signing

import (
	"fmt"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/internal/tufsign"
)

// SignPolicy signs the content of an api.SignedPolicy with this machine's keys of a delegated role. It returns ErrNoKeys
// if there are none.
func (r *Repository) SignPolicy(role trust.Delegation, content []byte) (*api.SignedPolicy, error) {
	signers, err := r.ring.signers(role.Keys)
	if err != nil {
		return nil, fmt.Errorf("sign the policy: %w", err)
	}
	if len(signers) == 0 {
		return nil, fmt.Errorf("sign the policy as %s: %w", role.Role, ErrNoKeys)
	}
	signed := &api.SignedPolicy{Content: content, Signatures: map[string][]byte{}}
	for _, s := range signers {
		id, err := tufsign.KeyID(s.Public())
		if err != nil {
			return nil, err
		}
		signed.Signatures[id], err = tufsign.Message(s, signed.Message())
		if err != nil {
			return nil, fmt.Errorf("sign the policy: %w", err)
		}
	}
	return signed, nil
}
