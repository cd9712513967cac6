package metadata

import (
	"crypto"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/trust"
	"redflag/trust/online"
	"redflag/trust/pki"
)

// Status returns the online keys and the current versions of the metadata.
func (md *Metadata) Status(r *http.Request) (any, error) {
	cluster, err := md.replica.Founded()
	if err != nil {
		return nil, err
	}
	status := md.statusOf(cluster)
	if status.Versions[state.RoleTargets] < status.MinVersion {
		status.Seen = md.agents.NewestSigned(r.Context())
	}
	return status, nil
}

func (md *Metadata) statusOf(c state.Cluster) api.TrustStatus {
	restore := md.replica.State().LastRestore()
	status := api.TrustStatus{
		ClusterID: c.ID, OnlineKey: c.OnlineKeyPublic, NextOnlineKey: c.NextOnlineKeyPublic, Versions: md.replica.State().TrustVersions(),
		MinVersion: restore.MinVersion, FirstLevel: md.replica.State().LevelAtFirstRoot(), Level: md.replica.State().Level(),
	}
	// A root must not lead agents back to a CA that is being replaced, or that a thief has.
	stolen := slices.ContainsFunc(md.replica.State().Thefts(), func(t api.Theft) bool { return slices.Contains(t.Left, api.TheftCA) })
	if authorities, err := pki.Bundle(c.Authorities); err == nil && restore.Event != 0 && c.CAStage == api.CASteady && !stolen {
		status.CA = authorities[0].Key
	}
	return status
}

// NextOnlineKey creates an online key. Nodes sign with it as soon as an operator has
// published a root that names it.
func (md *Metadata) NextOnlineKey(r *http.Request) (any, error) {
	cluster, err := md.replica.Founded()
	if err != nil {
		return nil, err
	}
	sealer, err := md.sealer(cluster.SealingKey)
	if err != nil {
		return nil, err
	}
	private, public, err := online.NewKey()
	if err != nil {
		return nil, err
	}
	sealed, err := sealer.Seal(private, replica.SealOnline)
	if err != nil {
		return nil, err
	}
	next := state.PutOnlineKey{Sealed: sealed, Public: public, SealingKey: cluster.SealingKey}
	if _, err := md.replica.Propose(r.Context(), state.TypePutOnlineKey, next); err != nil {
		return nil, err
	}
	return md.Status(r)
}

// Update replaces the root, the targets or files of delegated roles with newer versions from
// an operator. If the new root names the next online key, the node switches to that key:
// the same log entry contains the snapshot and timestamp signed with it, so that agents
// never get a root without matching metadata.
func (md *Metadata) Update(r *http.Request, req api.TrustUpdate) (any, error) {
	entry := state.NewTrust(req)
	root, _ := md.Current(state.RoleRoot)
	for _, earlier := range req.EarlierRoots {
		if len(root) == 0 || len(req.Root) == 0 {
			return nil, api.Errorf(api.CodeInvalid, "earlier roots must lead from the cluster's root to a new one")
		}
		if err := trust.CheckRootUpdate(root, earlier); err != nil {
			return nil, api.Errorf(api.CodeInvalid, "an earlier root is refused: %v", err)
		}
		root = earlier
	}
	if len(req.Root) > 0 {
		var err error
		if entry.OnlineKey, err = md.checkRoot(root, req.Root); err != nil {
			return nil, err
		}
		root = req.Root
	}
	if len(root) == 0 {
		return nil, NoRoot()
	}
	targets := req.Targets
	if len(targets) == 0 {
		targets, _ = md.Current(state.RoleTargets)
	}
	if len(targets) == 0 {
		if len(req.Roles) > 0 {
			return nil, api.Errorf(api.CodeInvalid, "there is no targets metadata with delegated roles yet")
		}
		_, err := md.replica.Propose(r.Context(), state.TypePutTrust, entry)
		return nil, err
	}
	summary, err := trust.CheckTargets(root, targets, time.Now())
	if err != nil {
		hint := "sign the targets with the keys that the root names; see redflag keys status"
		if errors.Is(err, trust.ErrExpired) {
			hint = "renew both with: redflag keys renew root"
		}
		return nil, api.Errorf(api.CodeInvalid, "the targets metadata is refused: %v", err).WithHint("%s", hint)
	}
	if err := checkRoles(targets, req.Roles); err != nil {
		return nil, err
	}
	signer, err := md.signerFor(entry.OnlineKey)
	if err != nil {
		return nil, err
	}
	err = md.signAndProposeAs(r.Context(), signer, Offline{targets, req.Roles}, func(m SignedMetadata) (state.EntryType, any) {
		entry.Snapshot, entry.Timestamp = &m.Snapshot, &m.Timestamp
		return state.TypePutTrust, entry
	})
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), md.log).Info("trust metadata updated", "targets_version", summary.Version,
		"root", entry.Root != nil, "online_key", entry.OnlineKey != nil, "roles", slices.Sorted(maps.Keys(req.Roles)))
	return nil, nil
}

// checkRoles verifies the metadata files of delegated roles.
func checkRoles(targets []byte, files map[string][]byte) error {
	for role, file := range files {
		if _, err := trust.CheckDelegated(targets, role, file, time.Now()); err != nil {
			return api.Errorf(api.CodeInvalid, "the metadata of role %.80q is refused: %v", role, err).
				WithHint("see which keys may sign it, and for which artifacts: redflag keys status")
		}
	}
	return nil
}

// checkRoot verifies a new root. If the root names the next online key instead of the
// current one, checkRoot returns that key.
func (md *Metadata) checkRoot(current, next []byte) (onlineKey []byte, err error) {
	if err := trust.CheckRootUpdate(current, next); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the root metadata is refused: %v", err)
	}
	cluster, err := md.replica.Founded()
	if err != nil {
		return nil, err
	}
	err = trust.CheckOnlineKey(next, cluster.OnlineKeyPublic)
	if err != nil && len(cluster.NextOnlineKeyPublic) > 0 && trust.CheckOnlineKey(next, cluster.NextOnlineKeyPublic) == nil {
		return cluster.NextOnlineKeyPublic, nil
	}
	if err != nil && !md.replica.State().LastRestore().At.IsZero() {
		return nil, api.Errorf(api.CodeInvalid, "the root metadata names an online key that the cluster's backup did not have").
			WithHint("redflag keys rotate online")
	}
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "the root metadata is for another cluster: %v", err).
			WithHint("create keys for this cluster with: redflag keys init")
	}
	return nil, nil
}

// signerFor returns the online key. next is the result of checkRoot: if it is not nil,
// the next online key is returned instead of the current one.
func (md *Metadata) signerFor(next []byte) (crypto.Signer, error) {
	if next == nil {
		return md.onlineSigner()
	}
	cluster, err := md.replica.Founded()
	if err != nil {
		return nil, err
	}
	return md.unseal(&cluster, cluster.SealedNextOnlineKey)
}

// NoRoot returns the error for operations that need a TUF root when there is none.
func NoRoot() error {
	return api.Errorf(api.CodeConflict, "the cluster has no signing keys yet").WithHint("create keys with: redflag keys init")
}

// RootForStrangers returns a file such as 2.root.json if the cluster was restored. An agent that trusts
// another CA than the cluster has can prove nothing, and looks for a root that names that CA; see trust.NamedCA.
func (md *Metadata) RootForStrangers(file string) ([]byte, bool) {
	version, ok := strings.CutSuffix(file, ".root.json")
	if _, err := strconv.ParseUint(version, 10, 31); err != nil || !ok || md.replica.State().LastRestore().At.IsZero() {
		return nil, false
	}
	return md.replica.State().TrustFile(file)
}

// UnsignedSinceRestore returns the roles that operators have not signed since the cluster was restored.
// An agent that has seen a later version of one of them refuses all metadata.
func (md *Metadata) UnsignedSinceRestore() []string {
	least, versions := md.replica.State().LastRestore().MinVersion, md.replica.State().TrustVersions()
	targets, ok := md.Current(state.RoleTargets)
	if !ok {
		return nil
	}
	roles := []string{state.RoleTargets}
	delegations, _ := trust.Delegations(targets) // the file was verified when it was stored
	for _, d := range delegations {
		roles = append(roles, d.Role)
	}
	return slices.DeleteFunc(roles, func(role string) bool { return versions[role] >= least })
}
