package fetch

import (
	"context"
	"io"
	"slices"

	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/payload/pack"
	"redflag/trust"
)

// maxStickBases is how many versions before the wanted one are looked for among the imported files. Each costs a request.
const maxStickBases = 5

// fileOf returns the hash and size of a target's published file, by which it is found on a USB stick.
func fileOf(target trust.Target) api.Content {
	return api.Content{SHA256: target.SHA256, Size: target.Length}
}

// copyImported copies a payload from a USB stick that the site has imported, and reports whether that has succeeded. It returns
// an error only if the disk fails.
func (p *payload) copyImported(ctx context.Context, target trust.Target) (ok bool, err error) {
	defer p.job.markLinkUnused()()
	ok = p.sticks.copyFile(ctx, fileOf(target), func(from io.Reader) error {
		p.job.setPhase(api.PhaseDownloading)
		err = p.storePublished(target, from)
		return err
	})
	if err != nil && install.ClassOf(err) == api.ErrorDisk {
		return false, err
	}
	return ok, nil
}

// storePublished is storeCopy for a payload as it was published, which may be compressed.
func (p *payload) storePublished(target trust.Target, from io.Reader) error {
	if coding := target.Custom.Coding; coding != nil {
		unpacked, err := pack.NewReader(from, coding.Length)
		if err != nil {
			return err
		}
		defer unpacked.Close() //nolint:errcheck // it has nothing to lose
		from = unpacked
	}
	return p.storeCopy(target, from)
}

// stickBase looks on the imported USB sticks for a base for a delta to target. It returns the newest version between cur and
// target for which a signed delta exists, and that delta. ok is false unless the delta needs fewer bytes than the rest of the
// whole payload. Any goroutine may call stickBase.
func (p *payload) stickBase(ctx context.Context, target trust.Target, cur *versions.Record) (base, delta trust.Target, ok bool) {
	if target.Length <= api.SmallContent || !p.sticks.anyInSite(ctx) {
		return base, delta, false
	}
	name := target.Custom.Name
	wanted := target.Custom.Version
	between, _ := p.cfg.Targets.Versions(ctx, target.Path) // after an error, no imported base is used
	between = slices.DeleteFunc(between, func(v string) bool {
		return versionOrder(v, wanted) >= 0 || (cur != nil && versionOrder(v, cur.Version) <= 0)
	})
	slices.SortFunc(between, func(a, b string) int { return versionOrder(b, a) })
	for _, version := range between[:min(len(between), maxStickBases)] {
		base, err := p.cfg.Targets.Target(ctx, api.TargetPath(name, version))
		if err != nil || !p.sticks.has(ctx, fileOf(base)) {
			continue
		}
		_, sum := base.Content()
		delta, err := p.cfg.Targets.Target(ctx, api.DeltaPath(name, wanted, sum))
		if err != nil || !delta.DeltaOf(&target, sum) {
			continue
		}
		delta = p.inBestFormat(ctx, delta)
		if p.missingBytes(delta) < p.missingBytes(target) {
			return base, delta, true
		}
	}
	return base, delta, false
}

// versionOrder compares two versions, and returns a negative number, 0 or a positive number. Versions that cannot be compared
// give 0.
func versionOrder(a, b string) int {
	order, _ := trust.CompareVersions(a, b)
	return order
}

// missingBytes returns how many bytes of a target are still to be downloaded.
func (p *payload) missingBytes(target trust.Target) int64 {
	return target.Length - p.cfg.Payloads.Stored(target.Custom.InfoHash)
}

// findCheapestDelta returns the delta to target that needs the fewest bytes on the link, and the delta's base. The base is
// the installed version, or a version that was imported from a USB stick.
func (p *payload) findCheapestDelta(ctx context.Context, target trust.Target, cur *versions.Record) (trust.Target, *versions.Record, bool) {
	own, local, found := p.findLocalDelta(ctx, target, cur)
	base, delta, imported := p.stickBase(ctx, target, cur)
	if imported && (!found || p.missingBytes(delta) < p.missingBytes(own)) && !p.cfg.Payloads.InSite(ctx, target.Custom.InfoHash) {
		stored, _ := p.copyImported(ctx, base) // after a disk error, the payload alone may still fit
		if stored {
			p.job.locked(func() { p.job.stickBase = base.Custom.Version })
			return delta, new(markAsCopy(recordOf(base))), true
		}
	}
	return own, local, found && !p.siteGetsWhole(ctx, target, own)
}
