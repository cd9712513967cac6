package api

import (
	"crypto/ed25519"
	"maps"
	"time"
)

// OperatorRole is what an operator may do.
type OperatorRole string

// The roles of operators. Each role includes the permissions of the previous one.
const (
	OperatorViewer OperatorRole = "viewer"   // read
	OperatorRuns   OperatorRole = "operator" // create and cancel rollouts, publish
	OperatorAdmin  OperatorRole = "admin"    // change trust, tokens, settings and operators
)

// Rank orders the roles. It is -1 for an unknown role.
func (r OperatorRole) Rank() int {
	switch r {
	case OperatorViewer:
		return 0
	case OperatorRuns:
		return 1
	case OperatorAdmin:
		return 2
	}
	return -1
}

// MaxOperatorLife is the longest lifetime with which an operator's key or token can be created.
const MaxOperatorLife = 366 * 24 * time.Hour

// Founder is the operator whose credential the first node writes when it creates
// the cluster. It is an admin until it is revoked.
const Founder = "founder"

// Operator is a person with a key, a program with an API token, or the session of somebody who has signed in at a
// provider. The cluster has only the public half of each key.
type Operator struct {
	ID   string       `json:"id" cbor:"1,keyasint"`
	Role OperatorRole `json:"role" cbor:"2,keyasint"`
	// Scope limits the agents that the operator may act on; nil for all. See Sight for reading.
	Scope     *Selector `json:"scope,omitempty" cbor:"3,keyasint,omitempty"`
	CreatedAt time.Time `json:"created_at" cbor:"4,keyasint"`
	ExpiresAt time.Time `json:"expires_at,omitzero" cbor:"5,keyasint,omitzero"`
	RevokedAt time.Time `json:"revoked_at,omitzero" cbor:"6,keyasint,omitzero"` // when it was revoked
	CreatedBy string    `json:"created_by,omitempty" cbor:"7,keyasint,omitempty"`
	// Token says that the operator is a program with an API token instead of a key.
	Token bool `json:"token,omitempty" cbor:"8,keyasint,omitempty"`
	// ScopeOnly limits reading to the scope too. That of a viewer or an admin is always limited.
	ScopeOnly bool `json:"scope_only,omitempty" cbor:"9,keyasint,omitempty"`
	// Provider is where the operator has signed in, and Subject what identifies the person or the job there.
	Provider string `json:"provider,omitempty" cbor:"10,keyasint,omitempty"`
	Subject  string `json:"subject,omitempty" cbor:"11,keyasint,omitempty"`
	// Name is what the provider called a person at the last sign-in. A session has none.
	Name string `json:"name,omitempty" cbor:"-"`
	// Email is the person's last known address, which the provider may not have verified. A session has none.
	Email string `json:"email,omitempty" cbor:"-"`
}

// Sight returns the agents that the operator may read about, or nil for all.
func (o *Operator) Sight() *Selector {
	if o.ScopeOnly || o.Role != OperatorRuns {
		return o.Scope
	}
	return nil
}

// Live reports whether the operator's key or token is valid at now.
func (o *Operator) Live(now time.Time) bool {
	return o.RevokedAt.IsZero() && (o.ExpiresAt.IsZero() || now.Before(o.ExpiresAt))
}

// RenewCommand returns the command with which an admin renews the key or token.
func (o *Operator) RenewCommand() string {
	if o.Token {
		return "redflag operator renew " + o.ID
	}
	return "redflag operator renew " + o.ID + " --out FILE"
}

// CreateOperatorRequest creates an operator. The caller has created its key, see
// OperatorKey.
type CreateOperatorRequest struct {
	ID    string       `json:"id"`
	Role  OperatorRole `json:"role"`
	Scope *Selector    `json:"scope,omitempty"`
	TTL   Duration     `json:"ttl"` // 1 minute to 1 year
	// PublicKey is the public half of the key.
	PublicKey []byte `json:"public_key"`
	// Token accepts the key as an API token. An admin cannot have one.
	Token bool `json:"token,omitempty"`
	// Renew replaces the valid key of an operator with this ID and role, which is refused
	// otherwise.
	Renew bool `json:"renew,omitempty"`
	// ScopeOnly is that of Operator.
	ScopeOnly bool `json:"scope_only,omitempty"`
}

// Validate returns an error for an operator that cannot be created.
func (r *CreateOperatorRequest) Validate() error {
	if err := CheckID("operator", r.ID); err != nil {
		return err
	}
	if r.ID == Founder && !r.Renew {
		return Errorf(CodeConflict, "%s is the operator that founded the cluster", Founder).WithHint("choose another name")
	}
	if err := checkAccess(r.Role, r.Scope); err != nil {
		return err
	}
	if len(r.PublicKey) == 0 {
		return Errorf(CodeInvalid, "the request has no public key for the operator, and an admin needs one").
			WithHint("use the version of redflag that the nodes run: redflag operator create NAME --role %s --out FILE", r.Role)
	}
	if len(r.PublicKey) != ed25519.PublicKeySize {
		return Errorf(CodeInvalid, "the operator's public key has %d bytes instead of %d", len(r.PublicKey), ed25519.PublicKeySize)
	}
	if r.Token && r.Role == OperatorAdmin {
		return Errorf(CodeInvalid, "an API token cannot have the role %s: every node that sees it could use it", OperatorAdmin).
			WithHint("create a key instead: redflag operator create NAME --role admin --out FILE")
	}
	if ttl := time.Duration(r.TTL); ttl < time.Minute || ttl > MaxOperatorLife {
		return Errorf(CodeInvalid, "a lifetime of %s is out of range", ttl).WithHint("use 1m to 8784h")
	}
	if r.ScopeOnly && r.Scope == nil {
		return Errorf(CodeInvalid, "--scope-only needs a scope").WithHint("pass --scope, such as customer=acme")
	}
	return nil
}

// checkAccess returns a CodeInvalid error if nobody can have this role with this scope.
func checkAccess(role OperatorRole, scope *Selector) error {
	switch {
	case role.Rank() < 0:
		return Errorf(CodeInvalid, "role %.40q is not known", role).WithHint("use %s, %s or %s", OperatorViewer, OperatorRuns, OperatorAdmin)
	case scope == nil:
		return nil
	}
	return scope.Validate()
}

// ExtendOperatorRequest postpones the end of a key or API token that was created for a year, up to 30 days after it
// has expired. The key stays the same.
type ExtendOperatorRequest struct {
	ExpiresAt time.Time `json:"expires_at"` // within the next 400 days; a credential that lasts longer keeps its end
}

// UpgradeOperatorRequest replaces the caller's API token, which a version without keys has
// made, by a key.
type UpgradeOperatorRequest struct {
	PublicKey []byte `json:"public_key"` // the public half of the new Ed25519 key
}

// RevokeOperatorResponse says what a revocation has ended. The warnings of the response say what is left.
type RevokeOperatorResponse struct {
	// Revoked is the operator or the person, as it was before the request.
	Revoked Operator `json:"revoked"`
	// Sessions is the number of the person's sessions that were still valid.
	Sessions int `json:"sessions,omitempty"`
	// Operators are the IDs of the keys and API tokens that have ended.
	Operators []string `json:"operators,omitempty"`
	// Tokens are the IDs of the registration tokens that have ended.
	Tokens []string `json:"tokens,omitempty"`
}

// Whoami describes the caller of a request.
type Whoami struct {
	Operator
	ClusterID string `json:"cluster_id"`
}

// Within returns s restricted to scope. It returns a CodeDenied error if s names
// anything outside of scope, so that no operator can act beyond it.
func (s Selector) Within(scope *Selector) (Selector, error) {
	if scope == nil {
		return s, nil
	}
	denied := Errorf(CodeDenied, "the selector includes agents outside of your scope").WithHint("select within your scope: redflag operator whoami")
	out := s
	switch {
	case len(scope.Regions) == 0:
	case len(s.Regions) == 0:
		out.Regions = scope.Regions
	case !within(s.Regions, scope.Regions):
		return s, denied
	}
	switch {
	case len(scope.Agents) == 0:
	case len(s.Agents) == 0:
		out.Agents = scope.Agents
	case !within(s.Agents, scope.Agents):
		return s, denied
	}
	if len(scope.Labels) > 0 {
		out.Labels = make(map[string]string, len(s.Labels)+len(scope.Labels))
		maps.Copy(out.Labels, s.Labels)
		for k, v := range scope.Labels {
			have, ok := out.Labels[k]
			if ok && !containsValues(v, have) {
				return s, denied
			}
			if !ok {
				out.Labels[k] = v
			}
		}
	}
	return out, nil
}

func within(some, all []string) bool {
	for _, s := range some {
		found := false
		for _, a := range all {
			found = found || a == s
		}
		if !found {
			return false
		}
	}
	return true
}
