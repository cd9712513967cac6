package publish

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/internal/net/failover"
	"redflag/payload/pack"
	"redflag/stick"
	"redflag/trust"
)

// The packages and images of a bundle follow its end as a second tar file, with the names contents/SHA256. Earlier
// versions stop before it. A signed patch set or image names each file, or else a manifest that has come before it.
const bundleContents = "contents/"

// ExportContents continues a bundle with the lists, packages and public images of the targets that Export has returned.
// leftOut says which the cluster cannot get.
func ExportContents(ctx context.Context, client *api.Client, w io.Writer, targets []trust.Target, progress func(what string, done, total int64)) (written []api.Content, leftOut []string, _ error) {
	out, seen := tar.NewWriter(w), map[string]bool{}
	for _, t := range targets {
		if how := t.Custom.Install; how.Kind() != api.InstallPatches && (how == nil || len(how.Images) == 0) {
			continue
		}
		var files api.Files
		err := client.Do(ctx, http.MethodGet, "/v1/artifacts/"+url.PathEscape(t.Custom.Name)+"/"+url.PathEscape(t.Custom.Version)+"/files", nil, &files)
		if api.CodeOf(err) == api.CodeNotFound {
			files.LeftOut = []string{"its packages and images, because the cluster does not have this version"}
		} else if err != nil {
			return nil, nil, err
		}
		var done, total int64
		for _, c := range files.Contents {
			total += c.Size
		}
		for _, c := range files.Contents {
			if !seen[c.SHA256] {
				begun, err := exportContent(ctx, client, out, c, func(n int64) { progress(t.Path+" files", min(done+n, total-1), total) })
				switch {
				case err == nil:
					written = append(written, c)
				case begun || ctx.Err() != nil:
					return nil, nil, err
				default:
					files.LeftOut = append(files.LeftOut, err.Error())
				}
			}
			seen[c.SHA256], done = true, done+c.Size
			progress(t.Path+" files", done, total)
		}
		if n := len(files.LeftOut); n > 0 {
			leftOut = append(leftOut, fmt.Sprintf("%s is missing %d of its files or images; the first: %s", t.Path, n, files.LeftOut[0]))
		}
	}
	if len(written) == 0 {
		return nil, leftOut, nil
	}
	return written, leftOut, out.Close()
}

func exportContent(ctx context.Context, client *api.Client, out *tar.Writer, c api.Content, tell func(done int64)) (begun bool, err error) {
	err = stick.Fetch(ctx, client, c, func(body io.Reader) error {
		if begun { // as in exportPayload
			return errors.New("the download of a file was interrupted: export again")
		}
		begun = true
		if err := out.WriteHeader(&tar.Header{Name: bundleContents + c.SHA256, Mode: 0o644, Size: c.Size, Format: tar.FormatPAX}); err != nil {
			return err
		}
		return trust.CopyVerified(out, &watched{r: body, tell: tell}, c.Size, c.SHA256)
	})
	return begun, err
}

// named has the files that the payloads of a bundle name, by SHA-256. The size of an image's first manifest is 0.
type named map[string][]api.Content

func (n named) add(c api.Content) {
	if !slices.ContainsFunc(n[c.SHA256], func(o api.Content) bool { return !c.Restricted() || slices.Equal(o.Origins, c.Origins) }) {
		n[c.SHA256] = append(n[c.SHA256], c)
	}
}

// addPayload adds what a payload names. It returns a reader for the same bytes.
func (n named) addPayload(t trust.Target, body io.Reader) (io.Reader, error) {
	how := t.Custom.Install
	if how == nil {
		return body, nil
	}
	for _, name := range how.Images {
		if image, err := api.PinnedImage(name); err == nil {
			n.add(registry.Part{Object: image}.Content())
		}
	}
	if how.Kind() != api.InstallPatches || t.Length > api.MaxPatchSet {
		return body, nil
	}
	var signed bytes.Buffer
	if err := copyFromBundle(&signed, body, t.Length, t.SHA256); err != nil {
		return nil, err
	}
	text := io.Reader(bytes.NewReader(signed.Bytes()))
	if c := t.Custom.Coding; c != nil {
		unpacked, err := pack.NewReader(text, c.Length)
		if err != nil {
			return nil, err
		}
		defer unpacked.Close() //nolint:errcheck // it has nothing to lose
		text = unpacked
	}
	if set, err := api.ReadPatchSet(text); err == nil { // one of a later version is still published
		for _, c := range set.Contents() {
			n.add(c)
		}
	}
	return &signed, nil
}

// importContents gives the files after the end of a bundle to the mirror of the publisher's node. skipUnknown
// says that a payload was skipped, whose files are then not known.
func (p *Publisher) importContents(ctx context.Context, r io.Reader, wanted named, skipUnknown bool) error {
	in, sizes := tar.NewReader(r), map[string]int64{}
	for {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return p.addContents(ctx, wanted, sizes)
		}
		if err != nil {
			return damagedBundle(err)
		}
		sum, _ := strings.CutPrefix(h.Name, bundleContents)
		if len(wanted[sum]) == 0 && skipUnknown {
			continue
		}
		if len(wanted[sum]) == 0 || h.Typeflag != tar.TypeReg {
			return badBundle("%.100q belongs to none of its payloads", h.Name)
		}
		body, err := wanted.addManifest(sum, h.Size, in)
		if err == nil {
			err = uploadVerified(ctx, body, h.Size, sum, func(r io.Reader) error {
				return failover.Upload(ctx, p.Client, api.PathUploads+sum, p.watch(StepPayload, r, h.Size), h.Size, &api.Upload{})
			})
		}
		if err != nil {
			return fmt.Errorf("import %s: %w", h.Name, err)
		}
		sizes[sum] = h.Size
	}
}

// addContents moves the uploads into the mirror, now that all images are known that share them. sizes has them by SHA-256.
func (p *Publisher) addContents(ctx context.Context, wanted named, sizes map[string]int64) error {
	registries := map[string]bool{}
	for sum, size := range sizes {
		for _, c := range wanted[sum] {
			c.Size = size
			if err := stick.Add(ctx, p.Client, c); err != nil {
				return fmt.Errorf("import %s: %w", bundleContents+sum, err)
			}
			if o, ok := imageOf(c); ok {
				registries[o.Registry] = true
			}
		}
	}
	if missing := len(wanted) - len(sizes); missing > 0 && p.Warn != nil {
		p.Warn(fmt.Sprintf("the bundle is missing %d of the packages and parts of images that its payloads name, so nodes need their sources", missing),
			"export again, and read the warnings")
	}
	p.warnOfRegistries(ctx, registries)
	return nil
}

func imageOf(c api.Content) (api.ImageObject, bool) {
	if len(c.Origins) == 0 {
		return api.ImageObject{}, false
	}
	return api.ImageOrigin(c.Origins[0])
}

// addManifest adds what a file names, if it is a manifest. It returns a reader for the same bytes.
func (n named) addManifest(sum string, size int64, body io.Reader) (io.Reader, error) {
	if o, ok := imageOf(n[sum][0]); !ok || o.Kind != api.ImageManifests || size > registry.MaxManifest {
		return body, nil
	}
	var text bytes.Buffer
	if err := copyFromBundle(&text, body, size, sum); err != nil {
		return nil, err
	}
	for _, c := range n[sum] {
		o, _ := imageOf(c)
		m, _ := registry.ParseManifest(o, text.Bytes()) // one in an unknown format names nothing
		for _, part := range slices.DeleteFunc(m.Parts, func(p registry.Part) bool { return p.Size == 0 }) {
			n.add(part.Content())
		}
	}
	return &text, nil
}

// warnOfRegistries names the registries whose imported images the nodes will not serve.
func (p *Publisher) warnOfRegistries(ctx context.Context, registries map[string]bool) {
	var view api.SettingsView
	if len(registries) == 0 || p.Warn == nil || p.Client.Do(ctx, http.MethodGet, "/v1/settings", nil, &view) != nil {
		return
	}
	allowed, _ := api.ParseOrigins(view.Get(api.SettingMirrorOrigins))
	for host := range registries {
		if !allowed.AllowsHost(host) {
			p.Warn("nodes serve the images of the registry "+host+" only once it is allowed, although they need not reach it", "redflag mirror origins --allow "+host)
		}
	}
}
