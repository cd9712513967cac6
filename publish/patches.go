package publish

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"

	"redflag/api"
	"redflag/internal/base/backoff"
)

// patchWait is the time between two looks at the progress of a patch set.
const patchWait = time.Second

// PatchRule selects the updates that an operator approves.
type PatchRule struct {
	// Security selects security updates, and what they need.
	Security bool
	// OlderThan selects updates that the mesh has known for this long.
	OlderThan time.Duration
	// Only and Except are patterns of package names, as in path.Match. Without Only, all
	// packages match.
	Only, Except []string
	// Updates selects updates by name and version. If it is not set, all updates match.
	Updates [][2]string
}

// Validate returns a CodeInvalid error for a malformed pattern.
func (r PatchRule) Validate() error {
	for _, pattern := range slices.Concat(r.Only, r.Except) {
		if _, err := path.Match(pattern, ""); err != nil {
			return api.Errorf(api.CodeInvalid, "%.100q is not a pattern of package names", pattern).WithHint("for example: 'linux-image*'")
		}
	}
	return nil
}

func (r PatchRule) allows(x api.PatchPackage, p api.PatchPending, now time.Time) bool {
	return (!r.Security || x.Security) && (len(r.Only) == 0 || matches(r.Only, x.Name)) && !r.Excludes(x.Name) &&
		(len(r.Updates) == 0 || slices.Contains(r.Updates, [2]string{x.Name, x.Version})) &&
		!p.Untested && (r.OlderThan == 0 || now.Sub(p.Since) >= r.OlderThan)
}

// Excludes reports whether the operator has excluded a package.
func (r PatchRule) Excludes(name string) bool { return matches(r.Except, name) }

func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, _ := path.Match(pattern, name) // Validate has checked the pattern
		return ok
	})
}

// Select removes the updates from a draft that the rule does not approve, and returns their
// number.
func (r PatchRule) Select(d *api.PatchDraft, now time.Time) (left int) {
	packages, pending := []api.PatchPackage{}, []api.PatchPending{}
	for i, x := range d.Set.Packages {
		if r.allows(x, d.Pending[i], now) {
			packages, pending = append(packages, x), append(pending, d.Pending[i])
		}
	}
	left = len(d.Set.Packages) - len(packages)
	d.Set.Packages, d.Pending = packages, pending
	return left
}

// DraftPatchSet freezes the package sources of the selected machines, and returns what they
// lack. It calls progress with the number of indexes that are fetched.
func DraftPatchSet(ctx context.Context, client *api.Client, machines api.Selector, tested *api.Selector, progress func(done, total int64)) (api.PatchDraft, error) {
	return RequestPatchDraft(ctx, client, api.PatchDraftRequest{Selector: machines, Tested: tested}, progress)
}

// RequestPatchDraft is DraftPatchSet for any request. It chooses the ID.
func RequestPatchDraft(ctx context.Context, client *api.Client, req api.PatchDraftRequest, progress func(done, total int64)) (api.PatchDraft, error) {
	req.ID = "d-" + ulid.Make().String()
	for {
		var d api.PatchDraft
		if err := client.Do(ctx, http.MethodPost, "/v1/patchsets/draft?sha512=true", req, &d); err != nil {
			return d, err
		}
		if d.Ready {
			if len(d.Pending) != len(d.Set.Packages) {
				return d, api.Errorf(api.CodeInternal, "the node sent a malformed draft")
			}
			return d, nil
		}
		progress(int64(d.Done), int64(d.Total))
		if !backoff.Sleep(ctx, patchWait) {
			return d, ctx.Err()
		}
	}
}

// PatchSet signs a patch set and publishes it as a version of api.PatchesArtifact.
func (p *Publisher) PatchSet(ctx context.Context, set *api.PatchSet, version string, how *api.Install) (api.Artifact, error) {
	if err := set.Validate(); err != nil {
		return api.Artifact{}, err
	}
	if set.Upgrade != nil && p.confined(cmp.Or(how, &api.Install{})).Confined { // agents would refuse it
		return api.Artifact{}, api.Errorf(api.CodeInvalid, "a key that signs only patch sets cannot sign a release upgrade, which changes the repositories that machines use").
			WithHint("sign it with the targets keys")
	}
	b, err := set.Encode()
	if err != nil {
		return api.Artifact{}, err
	}
	dir, err := os.MkdirTemp(p.Cache, "redflag-patches-*")
	if err != nil {
		return api.Artifact{}, fmt.Errorf("create a temporary directory: %w", err)
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the system cleans up its temporary directory
	file := filepath.Join(dir, "patches.json")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		return api.Artifact{}, err
	}
	return p.File(ctx, file, api.PatchesArtifact, version, how)
}

// WaitPatchSet returns when all regions have the files of a patch set, or when one of them
// cannot get a file. It calls progress with the number of files.
func WaitPatchSet(ctx context.Context, client *api.Client, version string, progress func(done, total int64)) (api.PatchSetStatus, error) {
	for {
		var all []api.PatchSetStatus
		if err := client.Do(ctx, http.MethodGet, "/v1/patchsets", nil, &all); err != nil && api.CodeOf(err) != api.CodeUnavailable {
			return api.PatchSetStatus{}, err
		}
		i := slices.IndexFunc(all, func(s api.PatchSetStatus) bool { return s.Version == version })
		if i >= 0 {
			done, total, problem := 0, 0, false
			for _, r := range all[i].Regions {
				done, total, problem = done+r.Here, total+r.Total, problem || r.Problem != ""
			}
			progress(int64(done), int64(total))
			if problem || all[i].Complete() {
				return all[i], nil
			}
		}
		if !backoff.Sleep(ctx, patchWait) {
			return api.PatchSetStatus{}, ctx.Err()
		}
	}
}

// approvedFor returns the machines to sign with a patch set, or nil if they are not known.
func (p *Publisher) approvedFor(ctx context.Context) (*api.Selector, error) {
	if p.ApprovedFor == nil {
		return nil, nil //nolint:nilnil // documented
	}
	var self api.Whoami
	if err := p.Client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, &self); err != nil {
		return nil, err
	}
	machines, err := p.ApprovedFor.Within(self.Scope)
	if err != nil {
		return nil, err
	}
	if machines.IsEmpty() {
		machines.All = true
	}
	return &machines, nil
}
