package drafting

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
)

const (
	// changelogPatience is how long an approval waits for the nodes to finish reading another changelog.
	changelogPatience = 2 * time.Minute
	// changelogWait is how long it waits for all of them.
	changelogWait = 15 * time.Minute
)

// patience decides how long to wait for changelogs. Scans can add more all the time, so only a new minimum is progress.
type patience struct {
	started, moved time.Time
	least          int
}

// over notes how many changelogs are left, and reports whether to give up.
func (p *patience) over(now time.Time, left int) bool {
	if p.least == 0 || left < p.least {
		p.least, p.moved = left, now
	}
	return now.Sub(p.moved) > changelogPatience || now.Sub(p.started) > changelogWait
}

// findFixes limits the rule to the updates that fix a.CVEs. The nodes' answer only selects packages: the
// operator sees them before signing, and their files come from the package sources.
func (a *Approval) findFixes(ctx context.Context) error {
	for _, cve := range a.CVEs {
		list, err := a.FixesOf(ctx, cve)
		if err != nil {
			return err
		}
		if len(list.Items) == 0 {
			return api.Errorf(api.CodeNotFound, "no update that these machines are missing is known to fix %s; %s", cve, oldestScan(&list)).
				WithHint("scan again with redflag patches scan --urgent, or name the packages with --only")
		}
		a.Unsure = list.Unsure
		for _, p := range list.Items {
			a.Rule.Updates = append(a.Rule.Updates, [2]string{p.Package, p.Candidate})
		}
	}
	return nil
}

func oldestScan(list *api.PatchList) string {
	if list.OldestScan.IsZero() {
		return "none of them has a successful scan"
	}
	return "their oldest scan is from " + list.OldestScan.Local().Format("2006-01-02 15:04 MST")
}

// FixesOf returns the updates for a CVE that the machines lack, after the nodes have read all changelogs.
func (a *Approval) FixesOf(ctx context.Context, cve string) (api.PatchList, error) {
	return a.awaitChangelogs(ctx, url.Values{"cve": {cve}})
}

// awaitChangelogs returns the updates that a filter selects, after the nodes have read all changelogs.
func (a *Approval) awaitChangelogs(ctx context.Context, q url.Values) (api.PatchList, error) {
	q["select"], q["limit"] = strings.Fields(a.Machines.String()), []string{"1000"}
	total := 0
	for wait := (patience{started: time.Now()}); ; {
		var list api.PatchList
		if err := a.Client.Do(ctx, http.MethodGet, "/v1/patches?"+q.Encode(), nil, &list); err != nil || list.Unread == 0 {
			return list, err
		}
		left := list.Unread
		if total = max(total, left); wait.over(time.Now(), left) {
			return list, api.Errorf(api.CodeUnavailable, "the nodes have yet to read %d changelogs", left).WithHint("try again later, or name the packages with --only")
		}
		a.Progress("changelogs", int64(total-left), int64(total))
		if !backoff.Sleep(ctx, time.Second) {
			return list, ctx.Err()
		}
	}
}
