package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
)

// completeVersion finds the version of a rollout without --version: the argument is
// ARTIFACT@VERSION, or the name of a patch set.
func completeVersion(cmd *cobra.Command, req *api.CreateRolloutRequest) error {
	if req.Version != "" || !req.Kind.NeedsVersion() {
		return nil
	}
	if req.Artifact, req.Version, _ = strings.Cut(req.Artifact, "@"); req.Version != "" {
		return nil
	}
	if req.Kind != api.KindInstall {
		return usagef("missing --version\n  next: redflag artifacts lists the published versions")
	}
	all, err := artifacts(cmd)
	if err != nil {
		return err
	}
	sets := versionsOf(all, api.PatchesArtifact)
	switch {
	case slices.Contains(sets, req.Artifact):
		req.Artifact, req.Version = api.PatchesArtifact, req.Artifact
		return nil
	case len(versionsOf(all, req.Artifact)) > 0:
		return usagef("missing --version\n  next: %s; --rollback returns to the previous one", whatIsPublished(all, req.Artifact))
	}
	return usagef("the artifact or patch set %q does not exist%s\n  next: list them with redflag artifacts, or add it with redflag publish or redflag patches approve",
		req.Artifact, didYouMean(req.Artifact, "", append(sets, namesOf(all, artifactName)...)))
}

// explainUnpublished says what can be rolled out, if err is about a version that is not published.
func explainUnpublished(cmd *cobra.Command, req api.CreateRolloutRequest, err error) error {
	e, ok := errors.AsType[*api.Error](err)
	if !ok || e.Code != api.CodeNotFound || req.Version == "" {
		return err
	}
	all, listErr := artifacts(cmd)
	if listErr != nil || slices.Contains(versionsOf(all, req.Artifact), req.Version) {
		return err
	}
	return e.WithHint("%s", whatIsPublished(all, req.Artifact))
}
