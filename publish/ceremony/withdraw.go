package ceremony

import (
	"context"
	"errors"
	"slices"
	"time"

	"redflag/api"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// Withdraw takes back the signatures of versions of an artifact. It signs as the delegated role that has published them
// if this machine has its key, and otherwise as targets. Repeating it has no further effect.
func (k *Keys) Withdraw(ctx context.Context, name string, versions []string) (Result, error) {
	published, err := api.List[api.Artifact](ctx, k.Client, "/v1/artifacts", nil, 0)
	if err != nil {
		return Result{}, err
	}
	signed, err := k.signedRoles(ctx)
	if err != nil {
		return Result{}, err
	}
	var paths []string
	for _, version := range versions {
		path, withdrawn := api.TargetPath(name, version), false
		for _, s := range signed {
			withdrawn = withdrawn || slices.Contains(s.Withdrawn, path)
		}
		switch {
		case slices.ContainsFunc(published, func(a api.Artifact) bool { return a.Name == name && a.Version == version }), signed[trust.RoleTargets].Targets[path].Path != "":
			paths = append(paths, path)
		case !withdrawn:
			return Result{}, api.Errorf(api.CodeNotFound, "%.130s %.130s is not published", name, version).WithHint("redflag artifacts lists the published versions")
		}
	}
	if len(paths) == 0 {
		return Result{Sent: true}, nil
	}
	return k.Amend(ctx, k.signerOf(paths, signed), signing.Amendment{Withdraw: paths})
}

// signedRoles returns the content of targets and of the delegated roles, by role. It leaves out a role that does not verify.
func (k *Keys) signedRoles(ctx context.Context) (map[string]trust.TargetsSummary, error) {
	files, err := publish.Delegated(ctx, k.Client, k.Repo)
	if err != nil {
		return nil, err
	}
	files[trust.RoleTargets] = k.Repo.Targets()
	signed := map[string]trust.TargetsSummary{}
	for role, file := range files {
		if s, err := k.Repo.Check(role, file, time.Time{}); err == nil {
			signed[role] = s
		}
	}
	return signed, nil
}

// signerOf returns the delegated role that alone has signed all paths if this machine has a key of it, or else targets.
func (k *Keys) signerOf(paths []string, signed map[string]trust.TargetsSummary) string {
	for role, s := range signed {
		foreign := func(path string) bool {
			return s.Targets[path].Path == "" || signed[trust.RoleTargets].Targets[path].Path != ""
		}
		if mine, _ := k.Held(role); len(mine) > 0 && !slices.ContainsFunc(paths, foreign) {
			return role
		}
	}
	return trust.RoleTargets
}

// Amend changes the metadata of targets or of a delegated role.
func (k *Keys) Amend(ctx context.Context, role string, a signing.Amendment) (Result, error) {
	files, err := publish.Delegated(ctx, k.Client, k.Repo) // Sync has fetched targets
	if err != nil {
		return Result{}, err
	}
	file, err := k.Repo.Amend(role, files[role], a, time.Now())
	if err != nil && !errors.Is(err, signing.ErrIncomplete) {
		return Result{}, err
	}
	if role == trust.RoleTargets {
		return k.submit(ctx, signing.Staged{Targets: file})
	}
	return k.submit(ctx, signing.Staged{Roles: map[string][]byte{role: file}})
}
