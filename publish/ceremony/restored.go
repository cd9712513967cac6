package ceremony

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/trust"
)

// checkCopy refuses a key directory that is older than what an agent of a restored cluster has seen: its
// signature would undo the later changes. The agents' versions are claims, so Keys.Force passes the check.
// unchecked is true if the cluster is restored and no agent has said what it has seen.
func (k *Keys) checkCopy(ctx context.Context) (unchecked bool, _ error) {
	var status api.TrustStatus
	if err := k.Client.Do(ctx, http.MethodGet, "/v1/trust", nil, &status); err != nil || k.Force {
		return false, err
	}
	if len(status.Seen) == 0 {
		return status.Versions[trust.RoleTargets] < status.MinVersion, nil
	}
	return false, k.compareCopy(&status)
}

func (k *Keys) compareCopy(status *api.TrustStatus) error {
	root, err := trust.RootVersion(k.Repo.Root())
	if err != nil {
		return err
	}
	targets, err := k.Repo.Check(trust.RoleTargets, k.Repo.Targets(), time.Time{})
	if err != nil {
		return err
	}
	for _, agent := range slices.Sorted(maps.Keys(status.Seen)) {
		seen := status.Seen[agent]
		role, theirs, mine := trust.RoleTargets, seen.Targets, targets.Version
		if seen.Root > root {
			role, theirs, mine = roleRoot, seen.Root, root
		}
		if theirs > mine {
			return api.Errorf(api.CodeConflict, "%s is an old copy of the keys: it has version %d of %s, and agent %s has seen version %d; "+
				"signing with it would undo what was published and revoked since", k.Dir, mine, role, agent, theirs).
				WithHint("pass the copy that was used last with --keys; if it is lost, run redflag keys renew targets --force, and then revoke the keys again that you had revoked")
		}
	}
	return nil
}

// versionInForce returns the cluster's version of a role's metadata, or 0 if agents may know a newer one.
func (k *Keys) versionInForce(ctx context.Context, role string) (int64, error) {
	var status api.TrustStatus
	err := k.Client.Do(ctx, http.MethodGet, "/v1/trust", nil, &status)
	if err != nil || status.Versions[trust.RoleTargets] < status.MinVersion {
		return 0, err
	}
	return status.Versions[role], nil
}
