package signin

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"redflag/api"
	"redflag/node/access"
)

// repeats reports whether setting p would change nothing. An equal provider is not enough: setting it
// also names the witnesses anew, drops the keys that they have stated, and switches on patterns.
func (s *SignIn) repeats(ctx context.Context, p *api.Provider) bool {
	rp := s.cfg.Replica
	stored, ok := rp.State().Provider(p.Name)
	bySession := access.OperatorOf(ctx).Provider != "" // the state refuses that
	if !ok || bySession {
		return false
	}
	if !stored.Extended || len(rp.State().LostWitnesses(&stored)) > 0 {
		return false
	}
	for _, statement := range stored.Statements {
		if statement.Number > 0 && !sameKeys(statement.Keys, p.Keys) {
			return false
		}
	}
	return sameJSON(&stored.Provider, p)
}

func sameKeys(stated, set []api.IssuerKey) bool {
	missing := func(key api.IssuerKey) bool {
		return !slices.ContainsFunc(stated, func(other api.IssuerKey) bool { return sameJSON(key, other) })
	}
	return len(stated) == len(set) && !slices.ContainsFunc(set, missing)
}

func sameJSON(a, b any) bool {
	first, err := json.Marshal(a)
	if err != nil {
		return false
	}
	second, err := json.Marshal(b)
	return err == nil && bytes.Equal(first, second)
}
