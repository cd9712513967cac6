package rollouts

import (
	"github.com/RoaringBitmap/roaring/v2"

	"redflag/api"
)

// uninstalls reports whether machines run an uninstaller to roll a version back. A version that is no longer signed is
// taken to be like the others of its artifact.
func (ro *Rollouts) uninstalls(artifact, version string) (does bool) {
	if artifact == api.PatchesArtifact {
		return false
	}
	for _, v := range ro.SignedVersions() {
		if v.Name != artifact {
			continue
		}
		if v.Version == version {
			return v.Install.Kind().IsSetup()
		}
		does = does || v.Install.Kind().IsSetup()
	}
	return does
}

// checkUninstall refuses a rollback that runs an uninstaller, unless the request allows that.
func (ro *Rollouts) checkUninstall(req api.RollbackRequest, of api.Rollout, found versionFound) error {
	if req.Uninstall || !ro.uninstalls(of.Artifact, of.Version) {
		return nil
	}
	where := "each machine that turns up with it"
	if now := roaring.AndNot(found.Holders, found.Stuck); !now.IsEmpty() {
		where = ro.machines(now) + ", and on " + where
	}
	return uninstallError(of.Artifact+" "+of.Version, where).WithReason(api.ReasonUninstalls).
		WithHint("back that data up, and allow it with uninstall in the request, or with redflag rollout rollback %s --yes", of.ID)
}

func uninstallError(what, where string) *api.Error {
	return api.Errorf(api.CodeConflict, "the rollback would run the uninstaller of %s, which may delete the program's data, on %s", what, where)
}
