package estimates

import (
	"context"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// Lack is what some machines lack for a command. Unlike a price, it has all that they may need: a file that is missing from a
// stick has to wait for the next port.
type Lack struct {
	Machines int
	Payload  *api.Artifact // nil if all have it
	Packages []api.Content // with the lists
	Images   []api.ImageObject
	Archs    []string // empty for all
	LeftOut  []string
	// Layers has those that all of the machines have, by SHA-256.
	Layers map[string]bool
}

// Everything returns what a machine needs that has nothing of a version.
func (p *Estimates) Everything(ctx context.Context, artifact, version string) (l Lack, err error) {
	o := &order{CreateRolloutRequest: api.CreateRolloutRequest{Kind: api.KindInstall, Artifact: artifact, Version: version}}
	if err := p.resolve(ctx, o); err != nil {
		return l, err
	}
	if l.Payload, l.Images = &o.payload, o.images(p.signed(artifact)); o.set != nil {
		l.Packages = o.set.IndexFiles()
		for i := range o.set.Packages {
			l.addPackage(&o.set.Packages[i])
		}
	}
	return l, nil
}

func (l *Lack) addArch(arch string) {
	if !slices.Contains(l.Archs, arch) {
		l.Archs = append(l.Archs, arch)
	}
}

// Lacks returns what the machines of a rollout that a selector matches lack for it.
func (p *Estimates) Lacks(ctx context.Context, r *api.Rollout, selector api.Selector) (l Lack, err error) {
	if !downloads(r.Kind) || r.Version == "" {
		return l, api.Errorf(api.CodeInvalid, "rollout %s brings no files", r.ID).WithHint("choose one that installs or fetches a version: redflag rollout list")
	}
	o := &order{CreateRolloutRequest: api.CreateRolloutRequest{Kind: r.Kind, Artifact: r.Artifact, Version: r.Version, Selector: selector}}
	if err := p.resolve(ctx, o); err != nil {
		return l, err
	}
	machines, signed := p.machines(ctx, o), p.signed(o.Artifact)
	for id, m := range machines {
		if a, _ := p.Replica.State().Agent(id); !m.selected || !r.Selector.Matches(&a) {
			delete(machines, id)
		}
	}
	machines.needImages(o, signed, p.Images.Layers)
	holders := map[string]int{}
	for _, m := range machines {
		if m.version == o.Version {
			continue
		}
		l.Machines++
		l.addArch(m.arch)
		for _, layer := range slices.Compact(slices.Sorted(slices.Values(m.has))) {
			holders[layer]++
		}
	}
	if len(machines) == 0 {
		return l, api.Errorf(api.CodeInvalid, "no agent of rollout %s matches %q", r.ID, selector.String()).WithHint("redflag agents shows their regions and labels")
	}
	if l.Machines == 0 && o.set == nil { // a set is installed again if a machine lacks its packages
		return l, nil
	}
	l.Images, l.Layers = o.images(signed), map[string]bool{}
	for layer, n := range holders {
		l.Layers[layer] = n == l.Machines
	}
	if o.payload.Length > 0 {
		l.Payload = &o.payload
	}
	if o.set != nil {
		l.Machines = len(machines)
		p.addPackages(&l, machines, o.set)
	}
	return l, nil
}

// addPackages adds the packages of a set that machines have in another version, or lack by their scans. One that they do not have
// may come as a new dependency, unless it is an update of other machines and their own scans are as new as the set.
func (p *Estimates) addPackages(l *Lack, machines fleet, set *api.PatchSet) {
	eachScan := p.Replica.State().EachScan
	machines.needPackages(set, eachScan)
	needed, listed, current := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, m := range machines {
		for _, f := range m.needs {
			needed[f.Result] = true
		}
	}
	eachScan(func(id string, scan *api.Inventory, lacks []*state.Patch) {
		current[id] = set.Upgrade == nil && scan.Refreshed.After(set.Frozen.Add(-time.Hour)) // no scan knows the next release
		for _, u := range lacks {
			listed[u.Name] = true
		}
	})
	mayNeed := func(x *api.PatchPackage) bool {
		for id := range machines {
			if has := p.PatchSets.Installed(id, x.Name, x.Arch); has != x.Version && (has != "" || !listed[x.Name] || !current[id]) {
				return true
			}
		}
		return false
	}
	l.Packages = set.IndexFiles()
	for _, x := range set.Packages {
		if x.SHA256 != "" && needed[x.SHA256] || mayNeed(&x) {
			l.addPackage(&x)
		}
	}
}

func (l *Lack) addPackage(x *api.PatchPackage) {
	if x.SHA256 == "" {
		l.LeftOut = append(l.LeftOut, "package "+x.Name+", which each machine fetches from its own source")
	} else {
		l.Packages = append(l.Packages, x.Content)
	}
}
