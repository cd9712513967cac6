package publish

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust"
)

// StepPayload is the step of Export and Import that transfers one payload.
const StepPayload Step = "payload"

// Export writes a bundle with the cluster's metadata and the payloads in only, paths
// such as app/1.4.0, or all payloads if only is empty. It verifies each payload. root is
// the first root from the caller's own keys: Export does not trust the cluster for it.
func Export(ctx context.Context, client *api.Client, w io.Writer, root []byte, only []string, progress func(what string, done, total int64)) ([]trust.Target, error) {
	out := tar.NewWriter(w)
	newest, err := exportRoots(ctx, client, out, root)
	if err != nil {
		return nil, err
	}
	targets, err := currentFile(ctx, client, trust.RoleTargets)
	if err != nil {
		return nil, err
	}
	summary, err := trust.CheckTargets(newest, targets, time.Now())
	if err != nil {
		return nil, fmt.Errorf("the cluster's %w", err)
	}
	if err := writeEntry(out, bundleTargets, targets); err != nil {
		return nil, err
	}
	if err := exportRoles(ctx, client, out, targets, summary.Targets); err != nil {
		return nil, err
	}
	if len(only) == 0 {
		// Skip deltas: the other cluster may lack the versions that they need.
		maps.DeleteFunc(summary.Targets, func(_ string, t trust.Target) bool { return t.Custom.Coding != nil && t.Custom.Coding.From != nil })
		only = slices.Sorted(maps.Keys(summary.Targets))
	}
	var carried []trust.Target
	for _, path := range only {
		t, ok := summary.Targets[path]
		if !ok {
			return nil, api.Errorf(api.CodeNotFound, "no target %s is signed", path).WithHint("use NAME/VERSION; redflag artifacts lists the published versions")
		}
		if err := exportPayload(ctx, client, out, t, progress); err != nil {
			return nil, err
		}
		carried = append(carried, t)
	}
	return carried, out.Close()
}

func writeEntry(out *tar.Writer, name string, data []byte) error {
	format := map[string]string{bundleFormatKey: strconv.Itoa(bundleFormat), bundleVersionKey: durable.Version}
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(data)), Format: tar.FormatPAX, PAXRecords: format}); err != nil {
		return err
	}
	_, err := out.Write(data)
	return err
}

// exportRoots writes all roots and returns the newest one.
func exportRoots(ctx context.Context, client *api.Client, out *tar.Writer, root []byte) ([]byte, error) {
	for version := 1; ; version++ {
		if version > 1 {
			next, err := client.Raw(ctx, fmt.Sprintf("/v1/tuf/%d.root.json", version), trust.MaxRootLength)
			if api.CodeOf(err) == api.CodeNotFound {
				return root, nil
			}
			if err != nil {
				return nil, err
			}
			if err := trust.CheckRootUpdate(root, next); err != nil {
				return nil, fmt.Errorf("the cluster's %w", err)
			}
			root = next
		}
		if err := writeEntry(out, fmt.Sprintf("%s%d.root.json", bundleRoots, version), root); err != nil {
			return nil, err
		}
	}
}

// exportRoles writes the metadata of each delegated role and adds its targets to named.
// It skips roles whose metadata is invalid, because it has expired or its keys were
// revoked, together with their payloads.
func exportRoles(ctx context.Context, client *api.Client, out *tar.Writer, targets []byte, named map[string]trust.Target) error {
	delegated, err := trust.Delegations(targets)
	if err != nil {
		return err
	}
	for _, d := range delegated {
		file, err := currentFile(ctx, client, d.Role)
		if err != nil {
			return err
		}
		if file == nil {
			continue
		}
		summary, err := trust.CheckDelegated(targets, d.Role, file, time.Now())
		if err != nil {
			continue
		}
		if err := writeEntry(out, bundleRoles+d.Role+".json", file); err != nil {
			return err
		}
		addTargets(named, summary.Targets)
	}
	return nil
}

// addTargets adds the targets of a delegated role that named does not have yet.
func addTargets(named, more map[string]trust.Target) {
	for path, t := range more {
		if _, ok := named[path]; !ok {
			named[path] = t
		}
	}
}

func exportPayload(ctx context.Context, client *api.Client, out *tar.Writer, t trust.Target, progress func(string, int64, int64)) error {
	begun := false
	return client.Download(ctx, "/v1/payloads/"+t.SHA256, func(body io.Reader, _ int64) error {
		if begun { // the tar entry is partly written, so no other server can start over
			return errors.New("the download of the payload was interrupted: export again")
		}
		begun = true
		if err := out.WriteHeader(&tar.Header{Name: bundlePayloads + t.Path, Mode: 0o644, Size: t.Length, Format: tar.FormatPAX}); err != nil {
			return err
		}
		return trust.CopyVerified(out, &watched{r: body, tell: func(done int64) { progress(t.Path, done, t.Length) }}, t.Length, t.SHA256)
	})
}
