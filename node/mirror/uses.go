package mirror

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"

	"redflag/api"
	"redflag/node/view"
	"redflag/node/web"
)

const (
	// maxUses is the number of images in one answer, and maxExamples that of the machines that
	// are named for each.
	maxUses     = 1000
	maxExamples = 100
)

// Images returns the container images of machines, as their last scans have found them; the most
// used first. With the parameter image it returns those whose name begins with it, or is it if it has
// a tag, and, without a digest, the machines with images that do not have it.
func (m *Mirror) Images(r *http.Request) (any, error) {
	wanted := r.URL.Query().Get("image")
	_, tag, _ := strings.Cut(path.Base(wanted), ":")
	exact := tag != "" && strings.Contains(wanted, "/") // without a slash the colon is that of a port
	found := map[api.MachineImage]*api.ImageUse{}
	add := func(image api.MachineImage, agent string) {
		use := found[image]
		if use == nil {
			use = &api.ImageUse{MachineImage: image}
			found[image] = use
		}
		use.Machines++
		if len(use.Agents) < maxExamples {
			use.Agents = append(use.Agents, agent)
		}
	}
	ctx, unknown := r.Context(), 0
	defer func() {
		if unknown > 0 {
			web.Warn(ctx, fmt.Sprintf("machines whose container engine has not answered the last scan, and may have more images: %d", unknown))
		}
	}()
	v := view.Of(ctx, m.replica)
	m.replica.State().EachInventory(func(agent string, inv *api.Inventory) {
		if !v.Has(agent) {
			return
		}
		has := false
		unknown += web.Btoi(inv.ImagesUnknown)
		for _, image := range inv.Images {
			if image.Name == wanted || (!exact && strings.HasPrefix(image.Name, wanted)) {
				has = true
				add(image, agent)
			}
		}
		if !has && len(inv.Images) > 0 && wanted != "" {
			add(api.MachineImage{Name: wanted}, agent)
		}
	})
	out := []api.ImageUse{}
	for _, use := range found {
		out = append(out, *use)
	}
	slices.SortFunc(out, func(a, b api.ImageUse) int {
		return cmp.Or(cmp.Compare(b.Machines, a.Machines), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Digest, b.Digest))
	})
	return out[:min(len(out), maxUses)], nil
}

// registriesOf returns the registries from which a machine has images.
func registriesOf(inv *api.Inventory) []string {
	var hosts []string
	for _, image := range inv.Images {
		if host, _, _ := strings.Cut(image.Name, "/"); host != "localhost" && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
