package state

import (
	"time"

	"redflag/api"
)

const (
	// yearlyLife is the shortest lifetime of a credential that can be extended. A credential with a shorter lifetime is
	// meant to expire.
	yearlyLife = 360 * 24 * time.Hour
	// maxExtension is how far in the future an extended credential may expire: the 400 days of a yearly renewal, plus
	// one day for clock differences.
	maxExtension = 401 * 24 * time.Hour
	// extensionGrace is how long after its expiry a credential can still be extended. One that has been unused for
	// longer may have been abandoned or leaked.
	extensionGrace = 30 * 24 * time.Hour
)

// CanExtend reports whether the lifetime of op's key or API token can be extended. The credential must have been
// created for a year, and must not be revoked. It must be valid at the time now, or have expired less than 30 days
// earlier.
func CanExtend(op *api.Operator, now time.Time) bool {
	yearly := op.Provider == "" && op.ExpiresAt.Sub(op.CreatedAt) >= yearlyLife
	return yearly && op.Live(now.Add(-extensionGrace))
}

// ExpiredHint returns the advice for the holder of a key or API token that is no longer valid.
func ExpiredHint(op *api.Operator, now time.Time) string {
	ask := "ask an admin for a new one: "
	if CanExtend(op, now) {
		ask = "ask an admin for the yearly renewal: redflag keys renew; or for a new one: "
	}
	return ask + op.RenewCommand() + "; without any admin: redflag operator recover"
}

// ExtendOperator postpones the end of a yearly credential, and keeps its key. It never shortens one.
type ExtendOperator struct {
	ID    string `cbor:"1,keyasint"`
	Until int64  `cbor:"2,keyasint"` // Unix time in seconds
}

// NewExtension returns the entry that extends the lifetime of an operator's credential, as an admin has requested.
func NewExtension(id string, req api.ExtendOperatorRequest) ExtendOperator {
	return ExtendOperator{ID: id, Until: req.ExpiresAt.Unix()}
}

func (ExtendOperator) entryType() EntryType { return TypeExtendOperator }

func (e ExtendOperator) apply(t *tx) []*api.Error { return singleResult(e.extend(t)) }

func (e ExtendOperator) extend(t *tx) *api.Error {
	row, ok := t.loadOperator(e.ID)
	until := time.Unix(e.Until, 0).UTC()
	switch {
	case !ok:
		return api.Errorf(api.CodeNotFound, "operator %.128q is not known", e.ID).WithHint("list them: redflag operator list")
	case !CanExtend(&row.Operator, t.now):
		return api.Errorf(api.CodeConflict, "the credential of %s is revoked, expired over 30 days ago, or was not created for a year", row.ID).
			WithHint("replace it: %s", row.RenewCommand())
	// While an operator without a key can make changes, the cluster cannot require signatures.
	case len(row.PublicKey) == 0 && row.Role != api.OperatorViewer:
		return api.Errorf(api.CodeConflict, "%s has an API token of a version without keys", row.ID).
			WithHint("replace it: %s", row.RenewCommand())
	case !until.After(t.now) || until.Sub(t.now) > maxExtension:
		return api.Errorf(api.CodeInvalid, "the credential of %s cannot end on %s", row.ID, until.Format(time.DateOnly)).
			WithHint("choose a time within the next 400 days, and check the clock of this machine")
	}
	if err := t.checkSignInRestrictions(&row.Operator); err != nil {
		return err
	}
	if until.After(row.ExpiresAt) {
		row.ExpiresAt = until
		t.put(idKey(keyOperator, row.ID), row)
	}
	return nil
}
