package publish

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/durable"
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

// Import publishes every payload of a bundle to the publisher's cluster, signed with the
// publisher's keys and with the constraints of the source cluster. pin is the hash of the
// source cluster's first root. Import verifies the bytes of a payload before it signs
// them, and skips payloads that are already published, so that it can be repeated. It
// also skips payloads that this version cannot sign, and names them in its error. The
// files that ExportContents has added go to the mirror of the publisher's node.
func (p *Publisher) Import(ctx context.Context, r io.Reader, pin string) ([]api.Artifact, error) {
	if err := Sync(ctx, p.Client, p.Keys); err != nil {
		return nil, err
	}
	if err := p.syncRole(ctx); err != nil {
		return nil, err
	}
	b, err := openBundle(r, pin, time.Now())
	if err != nil {
		return nil, err
	}
	var imported []api.Artifact
	var unknown []error
	wanted := named{}
	for {
		t, body, err := b.payload()
		if errors.Is(err, io.EOF) {
			return imported, errors.Join(append(unknown, p.importContents(ctx, r, wanted, len(unknown) > 0))...)
		}
		if err != nil {
			return imported, err
		}
		if err := t.Validate(); err != nil {
			unknown = append(unknown, fmt.Errorf("all other payloads are imported, but not %w", err))
			continue
		}
		var a api.Artifact
		if body, err = wanted.addPayload(t, body); err == nil {
			a, err = p.importOne(ctx, t, body)
		}
		if err != nil {
			return imported, fmt.Errorf("import %s: %w", t.Path, err)
		}
		imported = append(imported, a)
	}
}

func (p *Publisher) importOne(ctx context.Context, t trust.Target, body io.Reader) (api.Artifact, error) {
	have, err := api.List[api.Artifact](ctx, p.Client, "/v1/artifacts", nil, 0)
	if err != nil {
		return api.Artifact{}, err
	}
	for _, a := range have {
		if a.Name == t.Custom.Name && a.Version == t.Custom.Version && a.SHA256 == t.SHA256 {
			return a, nil
		}
	}
	err = uploadVerified(ctx, body, t.Length, t.SHA256, func(r io.Reader) error {
		return p.send(ctx, p.watch(StepPayload, r, t.Length), t)
	})
	if err != nil {
		return api.Artifact{}, err
	}
	return p.sign(ctx, []trust.Target{t})
}

// uploadVerified passes a file of a bundle to upload, and checks it on the way. The node checks the hash too, and may
// answer first. But it blames the upload, so an error of the bundle itself is preferred.
func uploadVerified(ctx context.Context, file io.Reader, size int64, sum string, upload func(io.Reader) error) error {
	pr, pw := io.Pipe()
	verified := make(chan error, 1)
	go func() {
		err := trust.CopyVerified(pw, file, size, sum)
		pw.CloseWithError(err)
		verified <- err
	}()
	uploadErr := upload(pr)
	_ = pr.Close() // it always returns nil
	select {
	case <-ctx.Done():
		return cmp.Or(uploadErr, ctx.Err())
	case err := <-verified:
		if err == nil || errors.Is(err, io.ErrClosedPipe) {
			return uploadErr
		}
		damaged := api.Errorf(api.CodeInvalid, "the bundle is damaged").WithHint("copy the file again, or repeat the export")
		return fmt.Errorf("%w: %w", damaged, err)
	}
}
