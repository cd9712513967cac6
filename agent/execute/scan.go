package execute

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

// scan collects the inventory of the machine, which is sent with the final report.
func (e *Executor) scan(ctx context.Context, t *task) error {
	e.setPhase(t, api.PhaseChecking)
	inv := e.inventory(ctx, t.log)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	t.Inventory = inv
	logScan(t.log, inv)
	if inv.Unknown() && t.cmd.Kind == api.KindScan { // a machine can report its specs without a package manager
		return api.Failf(api.ErrorInstall, "the package manager could not list the missing updates: %s", inv.Problem)
	}
	return nil
}

// refreshLists downloads new package lists for the next scan if the machine's lists are old, and reports whether the download has
// failed. Other commands may change the machine meanwhile, because the download can take long on a slow link.
func (e *Executor) refreshLists(ctx context.Context, log hclog.Logger, pause time.Duration, urgent bool) (failed bool) {
	origins, err := api.ParseOrigins(e.settings().Get(api.SettingMirrorOrigins))
	if err == nil {
		err = e.system.Refresh(ctx, packages.Refresh{
			Binary: e.engine.Host.Executable, Socket: e.engine.Host.Contents, Origins: origins, Pause: pause,
			Eager: urgent || e.link.Limited(), // the data cap may have stopped the machine's own refresh, and nobody would know
		})
	}
	if err != nil && ctx.Err() == nil {
		log.Warn("package lists not refreshed through the mesh", telemetry.KeyError, err)
	}
	return err != nil
}

// logScan logs how many updates a scan has found, or why it has failed.
func logScan(log hclog.Logger, inv *api.Inventory) {
	if inv.Unknown() {
		log.Warn("package manager query failed", telemetry.KeyError, inv.Problem)
		return
	}
	log.Info("machine scanned", "manager", inv.Manager, "pending", inv.Pending, "security", inv.Security)
}

// inventory scans the machine for a command's report, and records the scan as the latest one.
func (e *Executor) inventory(ctx context.Context, log hclog.Logger) *api.Inventory {
	inv := e.scanMachine(ctx, log)
	e.recordScan(ctx, inv)
	return inv
}

// recordScan remembers a scan as the latest one, and passes it to Config.OnScan.
func (e *Executor) recordScan(ctx context.Context, inv *api.Inventory) {
	e.lastScan.Store(new(scanDigestOf(inv)))
	if e.onScan != nil {
		e.onScan(ctx, inv)
	}
}

// outcome is a digest of a scan without its times, by which the agent sees whether a new scan differs.
type outcome struct {
	at      time.Time
	unknown bool
	digest  [sha256.Size]byte // of the rest; zero if unknown, because the text of one problem may vary
}

// scanDigestOf returns the digest of a scan. It leaves out the scan's times, so that two scans of an unchanged machine are equal.
func scanDigestOf(inv *api.Inventory) outcome {
	if inv.Unknown() {
		return outcome{at: time.Now(), unknown: true}
	}
	timeless := *inv
	timeless.At = time.Time{}
	timeless.Refreshed = time.Time{}
	b, _ := json.Marshal(timeless) // an inventory can always be encoded
	return outcome{at: time.Now(), digest: sha256.Sum256(b)}
}

// scanMachine collects the machine's inventory: missing updates, installed artifacts and images, and whether it needs a reboot.
func (e *Executor) scanMachine(ctx context.Context, log hclog.Logger) *api.Inventory {
	e.scanOutdated.Store(false)
	inv := e.system.Scan(ctx, e.settings().SecuritySources()...)
	e.system.MarkNeedsExcluded(ctx, inv, e.excluded())
	inv.StaysUp = !e.allowReboot || e.comeback().All(ctx).NeedPerson()
	installed, err := e.versions.Installed()
	if err != nil {
		log.Warn("reading installed artifacts failed", telemetry.KeyError, err)
	}
	inv.Artifacts = installed
	inv.Images = system.WithComposeTags(inv.Images, e.bundlesWithImages(installed))
	if why := e.patches.RefusedReboot(); why != "" {
		inv.Reboot = cmp.Or(inv.Reboot, "a patch set needs it") + "; the machine has refused to reboot: " + why
	}
	if d := e.reviewDeferral(ctx); d != nil {
		inv.Reboot = d.describe(inv.Reboot)
	}
	return inv
}

// bundlesWithImages returns the directories of the current and previous versions that run container images.
func (e *Executor) bundlesWithImages(installed []api.Installed) (dirs []string) {
	for _, artifact := range installed {
		for _, read := range []func(string) (*versions.Record, error){e.versions.Current, e.versions.Previous} {
			if r, err := read(artifact.Name); err == nil && r != nil && r.Install != nil && len(r.Install.Images) > 0 {
				dirs = append(dirs, e.versions.Files(r))
			}
		}
	}
	return dirs
}
