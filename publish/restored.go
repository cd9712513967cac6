package publish

import (
	"context"
	"fmt"
	"net/http"

	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/signing"
)

// updateTrust sends signed metadata to the cluster. One that was restored from a backup also gets the
// roots and the targets that were signed since.
func updateTrust(ctx context.Context, client *api.Client, repo *signing.Repository, update api.TrustUpdate) error {
	status, err := trustStatus(ctx, client)
	if err != nil {
		return err
	}
	if status.MinVersion > 0 {
		roots, err := repo.RootsAfter(status.Versions[metadata.ROOT])
		if err != nil {
			return err
		}
		if last := len(roots) - 1; update.Root == nil && last >= 0 {
			update.Root, roots = roots[last], roots[:last]
		}
		update.EarlierRoots = roots
		if update.Targets == nil && status.Versions[trust.RoleTargets] < targetsVersion(repo.Targets()) {
			update.Targets = repo.Targets()
		}
	}
	// Only admins may send more than the file of one role.
	if role, file, ok := publication(signing.Staged{Root: update.Root, Targets: update.Targets, Roles: update.Roles}); ok {
		return client.Do(ctx, http.MethodPut, "/v1/trust/roles/"+role, api.RoleUpdate{Targets: file}, nil)
	}
	return client.Do(ctx, http.MethodPut, "/v1/trust", update, nil)
}

// catchUp gives a restored cluster the keys with which it can verify the next file of a role. It
// reports whether the role has not been signed since the restore.
func catchUp(ctx context.Context, client *api.Client, repo *signing.Repository, role string) (behind bool, err error) {
	status, err := trustStatus(ctx, client)
	if err != nil || status.Versions[role] >= status.MinVersion {
		return false, err
	}
	root, err := trust.RootVersion(repo.Root())
	if err != nil {
		return true, err
	}
	lacksDelegation := role != trust.RoleTargets && status.Versions[trust.RoleTargets] < targetsVersion(repo.Targets())
	if status.Versions[metadata.ROOT] >= root && !lacksDelegation {
		return true, nil
	}
	if err := updateTrust(ctx, client, repo, api.TrustUpdate{}); err != nil {
		return true, fmt.Errorf("send the changes of keys that the cluster has lost in its restore: %w", err)
	}
	return true, nil
}

// targetsVersion returns the version that a targets file claims, or 0.
func targetsVersion(file []byte) int64 {
	m, err := trust.Parse[metadata.TargetsType](file)
	if err != nil {
		return 0
	}
	return m.Signed.Version
}
