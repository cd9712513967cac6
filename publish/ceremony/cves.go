package ceremony

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/backoff"
)

// changelogPatience is how long an approval waits for the nodes to finish reading another changelog.
const changelogPatience = 2 * time.Minute

// findFixes limits the rule to the updates that fix a.CVEs. The nodes' answer only selects packages: the
// operator sees them before signing, and their files come from the package sources.
func (a *Approval) findFixes(ctx context.Context) error {
	for _, cve := range a.CVEs {
		list, err := a.awaitChangelogs(ctx, url.Values{"cve": {cve}})
		if err != nil {
			return err
		}
		if len(list.Items) == 0 || list.Items[0].CVECount == 0 { // earlier versions ignore the filter
			return api.Errorf(api.CodeNotFound, "no update that these machines lack is known to fix %s", cve).
				WithHint("see why with: redflag patches --cve %s; or name the packages with --only", cve)
		}
		a.Unsure = list.Unsure
		for _, p := range list.Items {
			a.Rule.Updates = append(a.Rule.Updates, [2]string{p.Package, p.Candidate})
		}
	}
	return nil
}

// awaitChangelogs returns the updates that a filter selects, after the nodes have read all changelogs.
func (a *Approval) awaitChangelogs(ctx context.Context, q url.Values) (api.PatchList, error) {
	q["select"], q["limit"] = strings.Fields(a.Machines.String()), []string{"1000"}
	var total, left int
	for moved := time.Now(); ; {
		var list api.PatchList
		if err := a.Client.Do(ctx, http.MethodGet, "/v1/patches?"+q.Encode(), nil, &list); err != nil || list.Unread == 0 {
			return list, err
		}
		if list.Unread != left {
			total, left, moved = max(total, list.Unread), list.Unread, time.Now()
		}
		if time.Since(moved) > changelogPatience {
			return list, api.Errorf(api.CodeUnavailable, "the nodes have yet to read %d changelogs", left).WithHint("try again later, or name the packages with --only")
		}
		a.Progress("changelogs", int64(total-left), int64(total))
		if !backoff.Sleep(ctx, time.Second) {
			return list, ctx.Err()
		}
	}
}
