package policy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
	"redflag/payload/pack"
	"redflag/publish"
	"redflag/publish/ceremony"
)

const (
	// scanTime is how long a run waits for scans, and scanLife how long machines may take to begin one.
	scanTime = 30 * time.Minute
	scanLife = time.Hour
	// sourceTime is how long after a date's start runs fail rather than approve without a package source that has updates.
	// It may be down for a moment, and the next date may be a month away.
	sourceTime = 2 * time.Hour
)

// approve signs the set of the last date, if the machines lack anything. Otherwise it sets the result.
func (r *run) approve(ctx context.Context, set string) (approved bool, err error) {
	if r.Scan {
		if err := r.scan(ctx, "scan-"+set); err != nil {
			return false, err
		}
	}
	draft, err := r.draft(ctx)
	if err != nil {
		return false, err
	}
	if draft == nil || len(wanted(draft)) == 0 {
		r.out.Result = Quiet
		return false, nil
	}
	if r.repeats(ctx, draft) {
		r.out.Result, r.out.Set = Unchanged, r.rollouts[0].Version
		return false, nil
	}
	var rehearsal *ceremony.Rehearsal
	if r.Approval.Within > 0 {
		if rehearsal, err = r.Approval.Rehearse(ctx, draft); err != nil {
			return false, err
		}
	}
	r.Show(draft, rehearsal)
	p := &publish.Publisher{Client: r.Client, Keys: r.Keys.Repo, Dir: r.Keys.Dir, Role: r.role.Role, Level: r.Level, Warn: r.Warn}
	_, err = p.PatchSet(ctx, &draft.Set, set, r.Install)
	return err == nil, err
}

// scan has the machines scan once for each date, and waits for those that are online.
func (r *run) scan(ctx context.Context, id string) error {
	scan, err := get[api.Rollout](ctx, r.Client, "/v1/rollouts/"+id)
	if api.CodeOf(err) == api.CodeNotFound {
		plan := api.Plan{Expiry: api.Duration(scanLife), Retries: api.RetryPolicy{"none": {Tries: 1}}} // agents repeat a failed scan by themselves
		scan, err = r.Client.CreateRollout(ctx, api.CreateRolloutRequest{ID: id, Kind: api.KindScan, Selector: r.Approval.Machines, Plan: plan})
	}
	began := time.Now()
	for pause := (backoff.Backoff{Base: time.Second, Limit: 15 * time.Second}); err == nil && !scan.State.Ended(); {
		if scan.OnlyOffline() { // or their commands would be listed as failures on each date
			_ = r.Client.Do(ctx, http.MethodPost, "/v1/rollouts/"+id+"/cancel", nil, nil) // it also ends by itself
			return nil
		}
		if time.Since(began) > scanTime {
			r.Warn(fmt.Sprintf("%d machines have not scanned yet, so their last scans count", scan.Unfinished()), "redflag rollout show "+id)
			return nil
		}
		if !backoff.Sleep(ctx, pause.Next()) {
			return ctx.Err()
		}
		scan, err = get[api.Rollout](ctx, r.Client, "/v1/rollouts/"+id)
	}
	return err
}

// draft returns what the policy would approve. It is nil if the scans show that nothing is missing, so that an hourly
// run need not fetch the package sources.
func (r *run) draft(ctx context.Context) (*ceremony.Draft, error) {
	list, err := get[api.PatchList](ctx, r.Client, "/v1/patches?"+url.Values{"select": strings.Fields(r.Approval.Machines.String()), "limit": {"1"}}.Encode())
	if err != nil {
		return nil, err
	}
	if list.Scanned == 0 {
		return nil, api.Errorf(api.CodeConflict, "none of the %d machines of %s has a successful scan", list.Agents, r.Approval.Machines).WithHint("redflag patches --by machine says why")
	}
	if unknown := list.Agents - list.Scanned + list.Blind; unknown > 0 {
		r.Warn(fmt.Sprintf("%d machines may lack updates that no scan shows", unknown), "redflag patches --by machine says why")
	}
	if len(list.Items) == 0 {
		return nil, nil //nolint:nilnil // documented
	}
	draft, err := r.Approval.Draft(ctx)
	if err != nil {
		return nil, err
	}
	lacking := slices.Concat(draft.NoFile, draft.Unknown)
	if len(draft.Set.Skipped) > 0 && len(lacking) > 0 && (len(wanted(draft)) == 0 || time.Since(r.due.start) < sourceTime) { // such a date is not quiet
		source := draft.Set.Skipped[0]
		return nil, api.Errorf(api.CodeUnavailable, "no package source that can be approved has %s; %s is left out: %s", lacking[0], source.URL, source.Reason).
			WithHint("repair the source, or leave the package out with except:; runs after %s approve any other updates", r.due.start.Add(sourceTime).Format("15:04 MST"))
	}
	if len(wanted(draft)) == 0 { // its warnings say what is left out
		r.Show(draft, nil)
	}
	return draft, nil
}

// wanted returns the updates of a draft that a machine would install.
func wanted(d *ceremony.Draft) (updates []api.PatchPackage) {
	for i, p := range d.Set.Packages {
		if pending := d.Pending[i]; pending.For == "" && pending.Agents > pending.OnHold {
			updates = append(updates, p)
		}
	}
	return updates
}

// repeats reports whether a draft adds nothing to the policy's last set. That set may wait for a window, or for machines
// that are off, or a person has taken it back. If it has failed or was kept back, a new one is another try.
func (r *run) repeats(ctx context.Context, draft *ceremony.Draft) bool {
	if len(r.rollouts) == 0 || r.rollouts[0].Selector.String() != r.Approval.Machines.String() {
		return false
	}
	last := &r.rollouts[0]
	set, err := r.readSet(ctx, last.Version)
	if err != nil || !within(wanted(draft), set.Packages) {
		return false
	}
	if last.State == api.RolloutCancelled || last.State == api.RolloutDone && last.Reason != "" { // it was aborted or rolled back
		excluded := slices.ContainsFunc(set.Packages, func(p api.PatchPackage) bool { return r.Approval.Rule.Excludes(p.Name) })
		if !excluded {
			r.Warn("the missing updates are those of "+last.Version+", which was aborted or rolled back",
				"leave out the bad package with except:, or roll out that set again")
		}
		return !excluded
	}
	return !last.State.Ended() || last.Failures()+last.Counts[api.StateKeptBack] == 0
}

// within reports whether all has every version of some.
func within(some, all []api.PatchPackage) bool {
	has := map[[3]string]bool{}
	for _, p := range all {
		has[[3]string{p.Name, p.Arch, p.Version}] = true
	}
	return !slices.ContainsFunc(some, func(p api.PatchPackage) bool { return !has[[3]string{p.Name, p.Arch, p.Version}] })
}

// readSet downloads a set that the role has signed. Nothing is signed because of its content.
func (r *run) readSet(ctx context.Context, version string) (set *api.PatchSet, err error) {
	t, ok := r.signed.Targets[api.TargetPath(api.PatchesArtifact, version)]
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "%s is not signed", version)
	}
	err = r.Client.Download(ctx, "/v1/payloads/"+t.SHA256, func(body io.Reader, _ int64) error {
		if c := t.Custom.Coding; c != nil {
			z, err := pack.NewReader(body, c.Length)
			if err != nil {
				return err
			}
			defer z.Close() //nolint:errcheck // it has nothing to lose
			body = z
		}
		set, err = api.ReadPatchSet(body)
		return err
	})
	return set, err
}
