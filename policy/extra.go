package policy

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/payload/pack"
	"redflag/policy/drafting"
	"redflag/trust"
)

// Between two dates a run may sign extra sets. They take the frozen indexes of an earlier set, so no scan can bring
// patch day forward.

// extraSetOf returns the name of an extra set, such as 2027-01-12.rest-5d41402a-monthly. The same purpose gives the same
// name, so no run signs a set twice. It ends like all sets of the policy, because a role may be limited to that.
func (p *Policy) extraSetOf(base, kind, purpose string) string {
	date, _ := p.dateOf(base)
	sum := sha256.Sum256([]byte(purpose))
	return p.setOf(fmt.Sprintf("%s.%s-%x", date.Format(time.DateOnly), kind, sum[:4]))
}

// extraDraft makes the draft of an extra set, and reports the updates that it can no longer have.
func (r *run) extraDraft(ctx context.Context, approval *drafting.Approval) (*drafting.Draft, error) {
	draft, err := approval.Draft(ctx)
	if err == nil && len(draft.NoFile) > 0 {
		r.warn("neither the nodes nor the repositories still have "+text.Some(draft.NoFile, len(draft.NoFile), mostNamed), "these packages wait for the policy's next patch day")
		draft.NoFile = nil
	}
	return draft, err
}

// readSet downloads a set that the role has signed, and verifies it: an extra set is signed because of its content.
func (r *run) readSet(ctx context.Context, version string) (*api.PatchSet, error) {
	return readSigned(ctx, r.Client, r.signed, version)
}

// readSigned downloads a set, and verifies it against verified metadata.
func readSigned(ctx context.Context, client *api.Client, signed trust.TargetsSummary, version string) (*api.PatchSet, error) {
	t, ok := signed.Targets[api.TargetPath(api.PatchesArtifact, version)]
	if !ok || t.Length > api.MaxPatchSet {
		return nil, api.Errorf(api.CodeNotFound, "%s is not signed as a patch set", version)
	}
	var payload bytes.Buffer
	err := client.Download(ctx, "/v1/payloads/"+t.SHA256, func(body io.Reader, _ int64) error {
		payload.Reset()
		return trust.CopyVerified(&payload, body, t.Length, t.SHA256)
	})
	if err != nil {
		return nil, api.Errorf(api.CodeUnavailable, "read the patch set %s: %v", version, err).WithHint("try another node with --server, and check this one")
	}
	if t.Custom.Coding == nil {
		return api.ReadPatchSet(&payload)
	}
	z, err := pack.NewReader(&payload, t.Custom.Coding.Length)
	if err != nil {
		return nil, err
	}
	defer z.Close() //nolint:errcheck // it has nothing to lose
	return api.ReadPatchSet(z)
}
