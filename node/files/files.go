// Package files gives operators the files of a version for a stick or a bundle, and takes those of a bundle.
//
// It must never give out a part of an image unless its registry gives that to everybody.
package files

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"golang.org/x/sync/singleflight"

	"redflag/api"
	"redflag/internal/containers/registry"
	"redflag/node/access"
	"redflag/node/estimates"
	"redflag/node/images"
	"redflag/node/mirror"
	"redflag/node/payloads"
	"redflag/node/replica"
	"redflag/node/web"
)

// Files is the part of a node that serves these requests. Every exported field is required.
type Files struct {
	Replica   *replica.Replica
	Estimates *estimates.Estimates
	Payloads  *payloads.Store
	Mirror    *mirror.Mirror
	Images    *images.Keeper

	taking singleflight.Group // by SHA-256
}

// Routes returns the routes of this package.
func (f *Files) Routes() []web.Route {
	return []web.Route{
		{Pattern: "GET /v1/rollouts/{id}/files", Caller: web.Runners, Handler: web.With(web.SelectorOf, f.ofRollout), Doc: web.Doc{
			ID: "listRolloutFiles", Summary: "The files that some machines of a rollout still need for it", Out: api.Files{}, Query: []string{"select"},
		}},
		{Pattern: "GET /v1/artifacts/{name}/{version}/files", Caller: web.Runners, Handler: f.ofVersion, Doc: web.Doc{
			ID: "listArtifactFiles", Summary: "All files of a version, with its packages and images", Out: api.Files{},
		}},
		{Pattern: "POST /v1/mirror/contents", Caller: web.Operators, Handler: web.WithBody(f.add), Doc: web.Doc{
			ID: "addContent", Summary: "Add a file to the node's package cache: from an upload with its SHA-256, or else from its upstream URLs. Repeat the request until the answer is ready.",
			In: api.Content{}, Out: api.MirrorFetch{},
		}},
		{Pattern: "GET /v1/mirror/contents/{sha256}", Caller: web.Runners, Handler: f.download, Doc: web.Doc{
			ID: "downloadContent", Summary: "A file of the node's package cache. A part of an image needs the parameter origin.", Media: "application/octet-stream", Query: []string{"origin"},
		}},
	}
}

func (f *Files) ofRollout(r *http.Request, selector api.Selector) (any, error) {
	rollout, err := f.Replica.Rollout(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if selector, err = selector.Within(access.OperatorOf(r.Context()).Scope); err != nil {
		return nil, err
	}
	lack, err := f.Estimates.Lacks(r.Context(), &rollout, selector)
	if err != nil {
		return nil, err
	}
	return f.list(r.Context(), &lack), nil
}

func (f *Files) ofVersion(r *http.Request) (any, error) {
	lack, err := f.Estimates.Everything(r.Context(), r.PathValue("name"), r.PathValue("version"))
	if err != nil {
		return nil, err
	}
	return f.list(r.Context(), &lack), nil
}

func (f *Files) list(ctx context.Context, lack *estimates.Lack) api.Files {
	out := api.Files{Machines: lack.Machines, LeftOut: lack.LeftOut, Payloads: []api.Content{}, Contents: []api.Content{}}
	if a := lack.Payload; a != nil {
		out.Payloads = append(out.Payloads, api.Content{SHA256: a.SHA256, Size: a.Length, Origins: []string{}})
	}
	all := lack.Packages
	for _, image := range lack.Images {
		parts, err := f.partsOf(ctx, image, lack.Archs)
		if err != nil {
			out.LeftOut = append(out.LeftOut, fmt.Sprintf("image %s/%s is private, or cannot be reached: %v", image.Registry, image.Repository, err))
		}
		all = append(all, parts...)
	}
	listed := map[string]bool{} // by origin: a registry answers for each repository
	for _, c := range all {
		if key := fmt.Sprint(c.SHA256, c.Origins); !lack.Layers[c.SHA256] && !listed[key] {
			listed[key], out.Contents = true, append(out.Contents, c)
		}
	}
	return out
}

// partsOf returns the manifests and blobs of a public image for some architectures, or for all if there are none.
func (f *Files) partsOf(ctx context.Context, image api.ImageObject, archs []string) (contents []api.Content, _ error) {
	root, err := f.Mirror.Public(ctx, image)
	if err != nil {
		return nil, err
	}
	image.Reference = "sha256:" + root.SHA256 // it may have been a tag
	parts := []registry.Part{{Object: image, Size: root.Size}}
	for i := 0; i < len(parts) && len(parts) <= registry.MaxParts; i++ {
		if contents = append(contents, parts[i].Content()); parts[i].Object.Kind != api.ImageManifests {
			continue
		}
		m, err := f.manifest(ctx, parts[i])
		if err != nil {
			return nil, err
		}
		runs := func(p registry.Part) bool {
			return p.Platform == nil || len(archs) == 0 || slices.ContainsFunc(archs, p.RunsOn)
		}
		for _, p := range registry.Select(m.Parts, runs) {
			if p.Size > 0 && p.Object.SHA256() != "" {
				parts = append(parts, p)
			}
		}
	}
	return contents, nil
}

func (f *Files) manifest(ctx context.Context, p registry.Part) (m registry.Manifest, err error) {
	if p.Size > registry.MaxManifest {
		return m, fmt.Errorf("its manifest has %s", api.Bytes(p.Size))
	}
	if err := f.Mirror.Keep(ctx, p.Content()); err != nil {
		return m, err
	}
	file, err := f.Mirror.Content(p.Content())
	if err != nil {
		return m, err
	}
	defer file.Close()
	text, err := registry.ReadManifest(p.Object, file)
	if err != nil {
		return m, err
	}
	return registry.ParseManifest(p.Object, text)
}
