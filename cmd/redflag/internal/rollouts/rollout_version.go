package rollouts

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/artifacts"
	"redflag/cmd/redflag/internal/cli"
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
		return cli.Usagef("missing --version\n  next: redflag artifacts lists the published versions")
	}
	all, err := artifacts.All(cmd)
	if err != nil {
		return err
	}
	sets := artifacts.VersionsOf(all, api.PatchesArtifact)
	switch {
	case slices.Contains(sets, req.Artifact):
		req.Artifact, req.Version = api.PatchesArtifact, req.Artifact
		return nil
	case len(artifacts.VersionsOf(all, req.Artifact)) > 0:
		return cli.Usagef("missing --version\n  next: %s; to return to the previous version instead, use redflag rollout rollback", artifacts.WhatIsPublished(all, req.Artifact))
	}
	return cli.Usagef("no rollout was created: the software or patch set %q does not exist%s\n  next: redflag artifacts lists what exists; add your own software with redflag publish, or a patch set with redflag patches approve",
		req.Artifact, cli.DidYouMean(req.Artifact, "", append(sets, cli.NamesOf(all, cli.ArtifactName)...)))
}

// explainUnpublished says what can be rolled out, if err is about a version that is not published.
func explainUnpublished(cmd *cobra.Command, req api.CreateRolloutRequest, err error) error {
	e, ok := errors.AsType[*api.Error](err)
	if !ok || e.Code != api.CodeNotFound || req.Version == "" {
		return err
	}
	all, listErr := artifacts.All(cmd)
	if listErr != nil || slices.Contains(artifacts.VersionsOf(all, req.Artifact), req.Version) {
		return err
	}
	return e.WithHint("%s", artifacts.WhatIsPublished(all, req.Artifact))
}
