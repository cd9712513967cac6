package metadata

import (
	"context"
	"crypto"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/trust/online"
	"redflag/trust/pki"
)

// signTries is how often a node signs again after another node has published a newer
// version in the meantime.
const signTries = 5

// Metadata maintains the cluster's TUF metadata in the replicated state. It is safe for
// concurrent use.
type Metadata struct {
	constraints constraints
	outlined    replica.Memo[string, outline] // by the versions of all roles

	replica *replica.Replica
	sealer  func(keyID string) (*pki.Sealer, error) // encrypts the online key
	agents  Agents
	log     hclog.Logger
}

// Agents tells which metadata the agents have seen.
type Agents interface {
	NewestSigned(context.Context) map[string]api.SignedVersions
}

// New returns Metadata. sealer returns the Sealer for a key of the cluster.
func New(r *replica.Replica, sealer func(keyID string) (*pki.Sealer, error), agents Agents, log hclog.Logger) *Metadata {
	return &Metadata{replica: r, sealer: sealer, agents: agents, log: log}
}

// SignedMetadata is a snapshot, and the timestamp that names it.
type SignedMetadata struct{ Snapshot, Timestamp state.Metadata }

// Current returns the newest metadata file of a role.
func (md *Metadata) Current(role string) ([]byte, bool) {
	version, ok := md.replica.State().TrustVersions()[role]
	if !ok {
		return nil, false
	}
	name := role + ".json"
	if role != state.RoleTimestamp {
		name = strconv.FormatInt(version, 10) + "." + name
	}
	return md.replica.State().TrustFile(name)
}

// Offline contains the metadata files, signed by operators, that the next snapshot must
// list: the top-level targets, and new files of delegated roles.
type Offline struct {
	Targets []byte
	Roles   map[string][]byte
}

// SignAndPropose signs a new snapshot and timestamp for the files in signed, and proposes
// the log entry that the function entry returns for them. The state machine accepts only
// the next version of each: if two nodes sign at the same time, one of them signs again.
func (md *Metadata) SignAndPropose(ctx context.Context, signed Offline, entry func(SignedMetadata) (state.EntryType, any)) error {
	signer, err := md.onlineSigner()
	if err != nil {
		return err
	}
	return md.signAndProposeAs(ctx, signer, signed, entry)
}

func (md *Metadata) signAndProposeAs(
	ctx context.Context, signer crypto.Signer, signed Offline, entry func(SignedMetadata) (state.EntryType, any),
) error {
	for try := 1; ; try++ {
		before := md.replica.State().TrustVersions()[state.RoleTimestamp]
		m, err := md.signOnline(signer, online.Sign, signed)
		if err != nil {
			return err
		}
		typ, body := entry(m)
		_, err = md.replica.Propose(ctx, typ, body)
		overtaken := md.replica.State().TrustVersions()[state.RoleTimestamp] != before
		if api.CodeOf(err) != api.CodeConflict || !overtaken || try == signTries {
			return err
		}
	}
}

// signOnline signs the next versions of snapshot and timestamp by calling sign.
func (md *Metadata) signOnline(
	signer crypto.Signer, sign func(crypto.Signer, online.Current, time.Time) (snapshot, timestamp online.Metadata, err error), signed Offline,
) (SignedMetadata, error) {
	// The versions come first: if another node publishes meanwhile, the cluster refuses the result.
	in := online.Current{Targets: signed.Targets, Roles: map[string][]byte{}, Versions: md.replica.State().TrustVersions()}
	for role := range in.Versions {
		if !slices.Contains([]string{state.RoleRoot, state.RoleTargets, state.RoleSnapshot, state.RoleTimestamp}, role) {
			in.Roles[role], _ = md.Current(role)
		}
	}
	maps.Copy(in.Roles, signed.Roles)
	for _, role := range []string{state.RoleSnapshot, state.RoleTimestamp} {
		in.Versions[role] = max(in.Versions[role], md.replica.State().LastRestore().MinVersion-1)
	}
	in.Snapshot, _ = md.Current(state.RoleSnapshot)
	s, t, err := sign(signer, in, time.Now())
	if err != nil {
		return SignedMetadata{}, fmt.Errorf("sign snapshot and timestamp: %w", err)
	}
	return SignedMetadata{
		Snapshot:  state.Metadata{Version: s.Version, Bytes: s.Bytes},
		Timestamp: state.Metadata{Version: t.Version, Bytes: t.Bytes},
	}, nil
}

// onlineSigner decrypts the online key.
func (md *Metadata) onlineSigner() (crypto.Signer, error) {
	cluster, ok := md.replica.State().Cluster()
	if !ok {
		return nil, api.Errorf(api.CodeUnavailable, "node %s has not caught up with the cluster yet", md.replica.ID)
	}
	return md.unseal(&cluster, cluster.SealedOnlineKey)
}

func (md *Metadata) unseal(cluster *state.Cluster, sealed []byte) (crypto.Signer, error) {
	sealer, err := md.sealer(cluster.SealingKey)
	if err != nil {
		return nil, err
	}
	der, err := sealer.Open(sealed, replica.SealOnline)
	if err != nil {
		return nil, fmt.Errorf("unseal online key: %w", err)
	}
	return online.ParseKey(der)
}

// RefreshOnline renews snapshot and timestamp when half of their validity has passed, and after a
// restore. Only the leader calls it, so that no two nodes do the same work.
func (md *Metadata) RefreshOnline(ctx context.Context) error {
	timestamp, ok := md.Current(state.RoleTimestamp)
	if !ok {
		return nil
	}
	snapshot, _ := md.Current(state.RoleSnapshot)
	restored := md.replica.State().TrustVersions()[state.RoleTimestamp] < md.replica.State().LastRestore().MinVersion
	if due, err := online.NeedsRefresh(timestamp, snapshot, time.Now()); err == nil && !due && !restored {
		return nil // files that cannot be read are replaced too: a stolen leader can have made them
	}
	targets, ok := md.Current(state.RoleTargets)
	if !ok {
		return nil
	}
	signer, err := md.onlineSigner()
	if err != nil {
		return err
	}
	m, err := md.signOnline(signer, online.Refresh, Offline{Targets: targets})
	if err != nil {
		return err
	}
	entry := state.PutTrust{Timestamp: &m.Timestamp}
	if m.Snapshot.Version != md.replica.State().TrustVersions()[state.RoleSnapshot] {
		entry.Snapshot = &m.Snapshot
	}
	_, err = md.replica.Propose(ctx, state.TypePutTrust, entry)
	if err == nil {
		telemetry.For(ctx, md.log).Info("timestamp renewed", "timestamp_version", m.Timestamp.Version, "snapshot_version", m.Snapshot.Version)
	}
	return err
}
