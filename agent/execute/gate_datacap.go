package execute

import (
	"context"
	"slices"
	"time"

	"redflag/agent/fetch"
	"redflag/agent/fetch/local"
	"redflag/agent/packages/patchset"
	"redflag/api"
	"redflag/internal/net/meter"
	"redflag/internal/wire/waits"
)

// dataCapPause is the longest time that a command waits for the data cap at once. It then checks again what it needs.
const dataCapPause = 24 * time.Hour

// beyondDataCap is in the output of a command whose download has gone beyond the data cap.
const beyondDataCap = "The download did not fit into the site's monthly data cap. It went ahead, as urgent commands and rollbacks do.\n"

// whyDataCapWaits returns why a task must wait for room in the site's monthly data cap, or nil if it may download again. Only the
// task's goroutine calls it.
func (e *Executor) whyDataCapWaits(t *task) *wait {
	held := t.overCap
	t.overCap = nil
	if held != nil {
		t.endReservation()
		t.reservation = e.link.Wait(held)
		t.reservationEnds = time.Now().Add(dataCapPause)
	}
	if t.reservation != nil && time.Now().Before(t.reservationEnds) {
		if reason := t.reservation.Waits(); reason != "" {
			return &wait{Wait: waits.Because(waits.DataCap, reason), until: t.reservationEnds}
		}
	}
	t.endReservation()
	return nil
}

// endReservation gives up the task's place among the downloads that wait for the data cap.
func (t *task) endReservation() {
	t.reservation.End()
	t.reservation = nil
}

// newPackageCheck returns the function that a patch set calls before downloading packages. That function checks that the packages
// fit into the cache and the site's data cap. It also pins packages that are fetched ahead of their install, so that the cache
// keeps them.
func (e *Executor) newPackageCheck(t *task) patchset.Afford {
	return func(ctx context.Context, set *api.PatchSet, changes []api.PackageChange, request func(api.PatchPackage) local.Request) error {
		var files []fetch.Needed
		var size int64
		for _, c := range changes {
			same := func(p api.PatchPackage) bool { return p.Name == c.Name && p.Arch == c.Arch && p.Version == c.Version }
			if i := slices.IndexFunc(set.Packages, same); i >= 0 {
				files = append(files, fetch.Package(set.Packages[i], request))
				size += set.Packages[i].Size
			}
		}
		if t.cmd.Kind == api.KindPrefetchPatches {
			if quota := e.settings().Bytes(api.SettingAgentMirror); size > quota {
				return api.Failf(api.ErrorDisk, "the packages need %s, but the package cache of this machine is limited to %s; raise the setting %s, or use redflag rollout create --fetch-ahead", api.Bytes(size), api.Bytes(quota), api.SettingAgentMirror)
			}
		} else if t.terms.FetchAhead || t.terms.DownloadEarly || set.Upgrade != nil { // an upgrade can exceed the quota, and would be fetched twice
			t.Pinned = t.job.Pin(t.Pinned, set, files)
		}
		if !e.link.Limited() {
			return nil
		}
		return e.fetcher.Afford(ctx, meter.Packages, files)
	}
}

// checkImagesFit ends a task's attempt with errPostponed if the container images in pinned do not fit into the site's data cap.
// The check fetches the images' manifests into the cache, and that helps even without a data cap. A container engine would soon
// give up on a slow manifest download, and go to the registry instead.
func (e *Executor) checkImagesFit(ctx context.Context, t *task, pinned []string) error {
	manifestsHelp := e.images != nil && e.images.Serves() && !e.offline()
	if t.cmd.Kind == api.KindRollback || (!e.link.Limited() && !manifestsHelp) {
		return nil
	}
	return e.downloadIfAllowed(ctx, t, func() error { return e.images.Afford(ctx, pinned) })
}
