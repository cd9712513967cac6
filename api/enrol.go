package api

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// TokenKind is what a registration token admits to the cluster.
type TokenKind string

// The kinds of registration token.
const (
	TokenAgent TokenKind = "agent"
	TokenNode  TokenKind = "node"
)

// Token is a registration token without its secret. The secret is shown once and
// not stored.
type Token struct {
	ID        string            `json:"id" cbor:"1,keyasint"`
	Kind      TokenKind         `json:"kind" cbor:"2,keyasint"`
	Seats     int               `json:"seats" cbor:"3,keyasint"`                      // how many members may enrol with it
	Used      int               `json:"used" cbor:"4,keyasint"`                       // how many seats are taken
	Labels    map[string]string `json:"labels,omitempty" cbor:"5,keyasint,omitempty"` // the labels that each enrolled agent gets
	CreatedAt time.Time         `json:"created_at" cbor:"6,keyasint"`
	ExpiresAt time.Time         `json:"expires_at" cbor:"7,keyasint"`
	Revoked   bool              `json:"revoked,omitempty" cbor:"8,keyasint,omitempty"` // whether it was revoked
	// AllowLabels are keys of labels whose values the enrolling machine may choose.
	AllowLabels []string `json:"allow_labels,omitempty" cbor:"9,keyasint,omitempty"`
	// Region and IDPrefix restrict who can enrol; if they are empty, any region and ID can.
	Region   string `json:"region,omitempty" cbor:"10,keyasint,omitempty"`
	IDPrefix string `json:"id_prefix,omitempty" cbor:"11,keyasint,omitempty"`
	// Replaces is the ID of an agent. The machine that enrols with the token gets that ID and its labels, and the
	// agent's present key is revoked.
	Replaces string `json:"replaces,omitempty" cbor:"12,keyasint,omitempty"`
}

// LabelArch is the label with the processor architecture of a machine, as GOARCH names it. Every
// agent enrols with it, so that a rollout can select the machines for which a payload was built.
const LabelArch = "arch"

// CheckMember returns a CodeDenied error unless a member with this ID, region and labels
// can enrol with the token. Selectors, settings and pools go by these, so a machine must
// not choose them freely.
func (t *Token) CheckMember(id, region string, labels map[string]string) error {
	if t.Replaces != "" && t.Replaces != id {
		return Errorf(CodeDenied, "token %s is for the machine that replaces %s", t.ID, t.Replaces).
			WithHint("pass --id %s, or create another token: redflag token create", t.Replaces)
	}
	if t.Region != "" && t.Region != region {
		return Errorf(CodeDenied, "token %s is for region %s, not %s", t.ID, t.Region, region).
			WithHint("pass --region %s, or create a token for the other region: redflag token create --region", t.Region)
	}
	if !strings.HasPrefix(id, t.IDPrefix) {
		return Errorf(CodeDenied, "token %s is for ids that start with %s", t.ID, t.IDPrefix).
			WithHint("pass --id %sNAME, or create another token: redflag token create", t.IDPrefix)
	}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if _, given := t.Labels[key]; !given && key != LabelArch && !slices.Contains(t.AllowLabels, key) && !slices.Contains(t.AllowLabels, AnyLabel) {
			return Errorf(CodeDenied, "token %s does not allow a machine to choose its label %s", t.ID, key).
				WithHint("leave out --label %[1]s, or create a token with --label %[1]s=VALUE or --allow-label %[1]s", key)
		}
	}
	return nil
}

// CreateTokenRequest requests a registration token. The fields mean what they mean in a
// Token.
type CreateTokenRequest struct {
	Kind        TokenKind         `json:"kind"`
	Seats       int               `json:"seats"`                  // 1 to 100000
	TTL         Duration          `json:"ttl"`                    // 1 minute to 1 year
	Labels      map[string]string `json:"labels,omitempty"`       // the labels that each enrolled agent gets
	AllowLabels []string          `json:"allow_labels,omitempty"` // the keys of labels that a machine may choose
	Region      string            `json:"region,omitempty"`
	IDPrefix    string            `json:"id_prefix,omitempty"` // what the ID of each member must begin with
	Replaces    string            `json:"replaces,omitempty"`  // the ID of the agent whose place the new machine takes
}

// Validate returns a CodeInvalid error for a token that cannot be created.
func (r *CreateTokenRequest) Validate() error {
	if r.Kind != TokenAgent && r.Kind != TokenNode {
		return Errorf(CodeInvalid, "token kind %q is not known", r.Kind).WithHint("use %s or %s", TokenAgent, TokenNode)
	}
	if r.Seats < 1 || r.Seats > 100_000 {
		return Errorf(CodeInvalid, "%d uses (--seats) are out of range", r.Seats).WithHint("use 1 to 100000")
	}
	if ttl := time.Duration(r.TTL); ttl < time.Minute || ttl > 366*24*time.Hour {
		return Errorf(CodeInvalid, "a lifetime of %s is out of range", ttl).WithHint("use 1m to 8784h")
	}
	if r.Region != "" {
		if err := CheckID("region", r.Region); err != nil {
			return err
		}
	}
	if r.IDPrefix != "" {
		if err := CheckID("id prefix", r.IDPrefix); err != nil {
			return err
		}
	}
	if err := r.validateReplacement(); err != nil {
		return err
	}
	allowed := make(map[string]string, len(r.AllowLabels))
	for _, key := range r.AllowLabels {
		allowed[key] = "any"
	}
	if err := CheckLabels(allowed); err != nil {
		return err
	}
	return CheckLabels(r.Labels)
}

func (r *CreateTokenRequest) validateReplacement() error {
	switch {
	case r.Replaces == "":
		return nil
	case r.Kind != TokenAgent || r.Seats != 1:
		return Errorf(CodeInvalid, "a token that replaces a machine is for exactly one agent").WithHint("run redflag token create without --kind and --seats")
	case !strings.HasPrefix(r.Replaces, r.IDPrefix):
		return Errorf(CodeInvalid, "a replacement gets the ID of the machine that it replaces").WithHint("run redflag token create without --id-prefix")
	}
	return CheckID("agent id", r.Replaces)
}

// CreateTokenResponse carries the secret. It is the only time that a node sends it.
type CreateTokenResponse struct {
	Token  Token  `json:"token"`
	Secret string `json:"secret"` // the secret part of the registration token
	// Authority is the public key of the cluster's CA (Ed25519, 32 bytes). RootHash
	// is the SHA-256 of the first TUF root, empty if there is no root yet. The
	// registration token carries both, so that an enrolling machine can verify the
	// server.
	Authority []byte `json:"authority"`
	RootHash  []byte `json:"root_hash,omitempty"`
	// Contact says where machines enrol. Paste has the commands with which people enrol an agent there.
	// Lines do the same for scripts: each is one line that any shell runs.
	Contact EnrolContact `json:"contact,omitzero"`
	Paste   EnrolLines   `json:"paste,omitzero"`
	Lines   EnrolLines   `json:"lines,omitzero"`
}

// EnrolContact is what a new machine needs besides a token.
type EnrolContact struct {
	Region      string   `json:"region"`      // the token's region, or else the answering node's
	Nodes       []string `json:"nodes"`       // mesh addresses, the nearest first
	Certificate string   `json:"certificate"` // the cluster's CA certificate, in PEM
	// Version is that of the answering node.
	Version string `json:"version,omitempty"`
	// AgentID is the only ID with which a machine can enrol, if the token is for a replacement.
	AgentID string `json:"agent_id,omitempty"`
}

// EnrolLines are shell commands that enrol a Linux machine and start its agent. They contain the
// token. Further flags of "redflag agent enrol" can be appended to the first line of each.
type EnrolLines struct {
	Package string `json:"package"` // for a machine that has the binary
	Curl    string `json:"curl"`    // fetches the binary from a node first
}

// EnrolAgentRequest requests an agent's certificate. The private key never leaves
// the machine. Repeating the request with the same key returns the same answer.
type EnrolAgentRequest struct {
	TokenID string            `json:"token_id"`
	Secret  string            `json:"secret"`
	AgentID string            `json:"agent_id"`
	Region  string            `json:"region"`
	Labels  map[string]string `json:"labels,omitempty"`
	CSR     []byte            `json:"csr"` // PKCS #10, DER
	Machine string            `json:"machine,omitempty"`
}

// EnrolAgentResponse makes the caller a member of the cluster.
type EnrolAgentResponse struct {
	ClusterID   string     `json:"cluster_id"`
	Certificate []byte     `json:"certificate"` // PEM
	Authorities []byte     `json:"authorities"` // PEM, the cluster's CA bundle
	Root        []byte     `json:"root"`        // TUF root metadata; the agent trusts it only if it matches the pinned hash
	Nodes       []NodeAddr `json:"nodes"`
	// Labels are the agent's labels, including those of the token.
	Labels map[string]string `json:"labels,omitempty"`
	// Region is the agent's region. It differs from the requested one if an operator has moved the
	// agent before it enrolled again.
	Region string `json:"region,omitempty"`
}

// EnrolNodeRequest requests a node's certificate.
type EnrolNodeRequest struct {
	TokenID  string `json:"token_id"`
	Secret   string `json:"secret"`
	NodeID   string `json:"node_id"`
	Region   string `json:"region"`
	MeshAddr string `json:"mesh_addr"`
	NonVoter bool   `json:"non_voter,omitempty"`
	CSR      []byte `json:"csr"`
	// Level is the highest entry level that the node supports.
	Level int `json:"level,omitempty"`
}

// EnrolNodeResponse makes the caller a node of the cluster.
type EnrolNodeResponse struct {
	ClusterID   string `json:"cluster_id"`
	Certificate []byte `json:"certificate"`
	Authorities []byte `json:"authorities"`
	// SealingKey decrypts the secrets in the replicated state. Each node keeps it
	// in a file of its own; it is never logged and never in the Raft log.
	SealingKey []byte     `json:"sealing_key"`
	Nodes      []NodeAddr `json:"nodes"`
}

// TrustStatus is the state of the TUF repository.
type TrustStatus struct {
	ClusterID string `json:"cluster_id"`
	// OnlineKey is the public key that signs snapshot and timestamp (PKIX, DER).
	OnlineKey []byte `json:"online_key"`
	// NextOnlineKey replaces OnlineKey once a root lists it.
	NextOnlineKey []byte           `json:"next_online_key,omitempty"`
	Versions      map[string]int64 `json:"versions"` // by role; empty until the root is set
	// MinVersion is set in a cluster that was restored from a backup. Agents may have seen versions
	// up to this number, so the next metadata of each role but root must have at least this version.
	MinVersion int64 `json:"min_version,omitempty"`
	// CA is set until an operator has resolved the event of a restore. It is the public key of the
	// cluster's CA, for the next root to name: agents may only trust a CA that the backup did not have.
	CA []byte `json:"ca,omitempty"`
	// Seen is set from a restore until targets is signed again. It has the agents that claim the newest root and
	// the newest targets, with their versions.
	Seen map[string]SignedVersions `json:"seen,omitempty"`
	// FirstLevel is the level of the cluster's log when it got its first root, or 0 if that was 10 or less.
	FirstLevel int `json:"first_level,omitempty"`
	// Level is the level of the cluster's log.
	Level int `json:"level,omitempty"`
}

// RoleStatus is what the next publication of a delegated role builds on.
type RoleStatus struct {
	// Targets is the role's current metadata; empty if it has none.
	Targets []byte `json:"targets,omitempty"`
	// Keys has the IDs of the keys that may sign it.
	Keys []string `json:"keys"`
	// MinVersion is the lowest version that the next metadata may have, after a restore from a backup.
	MinVersion int64 `json:"min_version,omitempty"`
	// Level is that of TrustStatus.
	Level int `json:"level,omitempty"`
}

// RoleUpdate is the next metadata of the targets role or of a delegated role. It renews the role, or withdraws
// versions.
type RoleUpdate struct {
	Targets []byte `json:"targets"` // the role's signed TUF metadata
}

// TrustUpdate is offline-signed metadata from an operator. Root may be sent alone.
// Targets lists what may be installed, and Roles holds the metadata of the
// delegated roles, by name.
type TrustUpdate struct {
	Root    []byte            `json:"root,omitempty"`    // the next root metadata
	Targets []byte            `json:"targets,omitempty"` // the next targets metadata
	Roles   map[string][]byte `json:"roles,omitempty"`   // the next metadata of delegated roles, by name
	// EarlierRoots are the versions between the cluster's root and Root, the oldest first. Only a
	// cluster that was restored from a backup lacks any.
	EarlierRoots [][]byte `json:"earlier_roots,omitempty"`
}
