package policy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"time"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/trust"
	"redflag/trust/signing"
)

const (
	day = 24 * time.Hour
	// renewBefore is how long before its expiry a run renews its role. Nodes warn 30 days before.
	renewBefore = 45 * day
)

// prepare makes sure that this machine can sign for the policy, and renews its role if that is due.
func (r *run) prepare(ctx context.Context) error {
	status, err := trustStatus(ctx, r.Client)
	if err != nil {
		return err
	}
	if err := r.readRole(ctx, status, r.Keys.Repo.Targets()); err != nil {
		return err
	}
	mine, err := r.ownKeys()
	if err != nil {
		return err
	}
	isNew := func(k signing.Key) bool { return !slices.Contains(r.signers, k.ID) } // so that the old one can be revoked
	if slices.ContainsFunc(mine, isNew) || time.Until(r.signed.Expires) < renewBefore || r.signed.Version < status.MinVersion {
		err = r.renew(ctx)
	}
	return cmp.Or(r.checkRestore(ctx, status), err) // a restore also explains why the renewal has failed
}

// ownKeys returns this machine's keys of the role, or an error if they are too few to sign.
func (r *run) ownKeys() ([]signing.Key, error) {
	all, err := r.Keys.Repo.Keys()
	if err != nil {
		return nil, err
	}
	mine := slices.DeleteFunc(all, func(k signing.Key) bool { return !slices.Contains(r.role.Keys, k.ID) })
	if len(mine) < r.role.Threshold {
		return nil, api.Errorf(api.CodeDenied, "%s has %d of the %d keys that must sign for the role %s", r.Keys.Dir, len(mine), r.role.Threshold, r.role.Role).
			WithHint("pass their directory with --keys; redflag keys status lists the keys")
	}
	return mine, nil
}

// renew renews the role, and reads it again: a restored cluster then has all that the role has signed since the backup.
func (r *run) renew(ctx context.Context) error {
	if _, err := r.Keys.Renew(ctx, r.role.Role); err != nil {
		return err
	}
	r.out.Renewed = r.role.Role
	status, err := trustStatus(ctx, r.Client)
	if err != nil {
		return err
	}
	return r.readRole(ctx, status, r.Keys.Repo.Targets())
}

// readRole finds the role that is responsible for the policy's sets, and reads what it has signed.
func (r *run) readRole(ctx context.Context, status api.TrustStatus, targets []byte) error {
	var err error
	r.role, err = roleOf(r.Name, targets)
	if err != nil {
		return err
	}
	file, err := currentFile(ctx, r.Client, status, r.role.Role)
	if err != nil {
		return err
	}
	if file == nil {
		return nil
	}
	if r.signed, err = trust.CheckDelegated(targets, r.role.Role, file, time.Time{}); err != nil {
		return api.Errorf(api.CodeConflict, "what the role %s has signed is no longer valid, and a renewal would drop its sets and withdrawals: %v", r.role.Role, err).
			WithHint("if its key was stolen, or its limit is new, begin anew: redflag keys renew %s; otherwise add the old key again, until a run has signed with the new one", r.role.Role)
	}
	parsed, err := trust.Parse[metadata.TargetsType](file)
	if err != nil {
		return err
	}
	r.signers = nil
	for _, s := range parsed.Signatures {
		r.signers = append(r.signers, s.KeyID)
	}
	if crowded := trust.CheckRoom(r.role.Role, len(file)); crowded != nil {
		r.warn(crowded.Message, "add withdraw-after: 180d to the policy")
	}
	return nil
}

// roleOf returns the role that is responsible for the sets of a policy.
func roleOf(policy string, targets []byte) (none trust.Delegation, _ error) {
	roles, err := trust.Delegations(targets)
	if err != nil {
		return none, err
	}
	target := api.TargetPath(api.PatchesArtifact, (&Policy{Name: policy}).setOf(time.Now().Format(time.DateOnly)))
	i := slices.IndexFunc(roles, func(d trust.Delegation) bool {
		return slices.ContainsFunc(d.Paths, func(pattern string) bool { ok, _ := path.Match(pattern, target); return ok })
	})
	switch {
	case i < 0:
		return none, api.Errorf(api.CodeDenied, "no delegated role may sign %s", target).
			WithHint("create a key with redflag keys new, then: redflag keys delegate patches --patch-sets-only --public-key FILE")
	case !roles[i].PatchSetsOnly:
		return none, api.Errorf(api.CodeDenied, "the signing role %q may sign more than patch sets, so its key is too powerful for the unattended patch timer", roles[i].Role).
			WithHint("redflag keys delegate %s --patch-sets-only", roles[i].Role)
	}
	return roles[i], nil
}

// checkRestore returns an error until a person has looked after a restored cluster: it may have lost the stop of a rollout.
func (r *run) checkRestore(ctx context.Context, status api.TrustStatus) error {
	if status.MinVersion == 0 {
		return nil
	}
	events, err := api.List[api.FleetEvent](ctx, r.Client, "/v1/events", url.Values{"state": {"unresolved"}}, 0)
	for _, e := range events {
		if e.Kind == api.EventClusterRestored {
			return api.Errorf(api.CodeConflict, "nothing starts while the restore of the cluster is not resolved").WithHint("check the cluster, then: redflag events resolve %d", e.ID)
		}
	}
	return err
}

func trustStatus(ctx context.Context, client *api.Client) (api.TrustStatus, error) {
	return get[api.TrustStatus](ctx, client, "/v1/trust")
}

// currentFile returns the cluster's metadata of a role, or nil.
func currentFile(ctx context.Context, client *api.Client, status api.TrustStatus, role string) ([]byte, error) {
	version, ok := status.Versions[role]
	if !ok {
		return nil, nil
	}
	return client.Raw(ctx, fmt.Sprintf("/v1/tuf/%d.%s.json", version, role), trust.MaxTargetsLength)
}

func get[T any](ctx context.Context, client *api.Client, path string) (out T, err error) {
	err = client.Do(ctx, http.MethodGet, path, nil, &out)
	return out, err
}

// warning returns the arguments of Runner.Warn for an error.
func warning(err error) (message, next string) {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Message, e.Hint
	}
	message, next, _ = text.CutNextStep(err.Error())
	return message, next
}
