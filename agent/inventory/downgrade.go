package inventory

import (
	"context"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// noteDowngrade calls OnDowngrade if packages have gone back since the last report: the last scan then vouches for
// updates that the machine no longer has. The caller holds the lock.
func (r *Reporter) noteDowngrade(ctx context.Context) {
	changed := r.cfg.Machine.PackagesChanged()
	if r.cfg.OnDowngrade == nil || changed.Equal(r.compared) {
		return
	}
	r.compared = changed
	var before []api.Package
	for _, line := range r.saved() {
		p, _ := api.ParsePackage(line) // a damaged line matches no package
		before = append(before, p)
	}
	if len(before) == 0 {
		return
	}
	installed, _ := r.cfg.Machine.Packages(ctx) // send logs the error
	had := newestVersions(before)
	for key, version := range newestVersions(installed) {
		if had[key] != "" && sources.OfKind(key.kind).Older(version, had[key]) {
			r.cfg.Logger.Info("package has gone back to an older version", "package", key.name, "version", version)
			r.cfg.OnDowngrade()
			return
		}
	}
}

type packageKey struct {
	kind       api.PackageKind
	name, arch string
}

// newestVersions returns the newest version of each package of the operating system. rpm keeps several of a kernel.
func newestVersions(all []api.Package) map[packageKey]string {
	newest := map[packageKey]string{}
	for _, p := range all {
		if p.Kind != api.PackageDeb && p.Kind != api.PackageRPM {
			continue
		}
		key := packageKey{p.Kind, p.Name, p.Arch}
		if newest[key] == "" || sources.OfKind(p.Kind).Older(newest[key], p.Version) {
			newest[key] = p.Version
		}
	}
	return newest
}
