package patches

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/patching/advisories"
	"redflag/node/replica"
	"redflag/node/web"
)

// Patches serves the listings. It is safe for concurrent use.
type Patches struct {
	replica    *replica.Replica
	advisories *advisories.Advisories
	history    History
}

// History knows which updates machines have installed.
type History interface {
	// NotRunning returns, by agent, the installed packages that fix one of the CVEs and wait for a restart.
	NotRunning(ctx context.Context, cves []string) (map[string][]string, error)
}

// New returns Patches of a node.
func New(rp *replica.Replica, a *advisories.Advisories, h History) *Patches {
	return &Patches{rp, a, h}
}

// missing is a patch that some machines lack, whatever version they have installed.
type missing struct {
	api.Patch
	installed map[string]int
	last      int // the machine that was counted last: it may lack the package for two architectures
}

// tally counts the machines with one update.
type tally struct {
	*state.Patch
	machines int
	in       *missing // nil if the filter leaves it out
}

// List returns a page of the patches that the selected machines lack.
func (p *Patches) List(r *http.Request, selector api.Selector) (any, error) {
	limit, err := web.PageLimit(r)
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	wanted, err := p.filterOf(ctx, r.URL.Query())
	if err != nil {
		return nil, err
	}
	after, err := parseCursor(r.URL.Query().Get("after"))
	if err != nil {
		return nil, err
	}
	out := api.PatchList{Items: []api.Patch{}}
	for _, n := range p.replica.CountAgents(selector) {
		out.Agents += n
	}
	tallies := map[*verdict]*tally{}
	found := map[[2]string]*missing{} // by name and candidate
	excludedOn := p.replica.State().ExclusionLookup()
	p.each(selector, func(a *api.Agent, inv *api.Inventory, lacks []*state.Patch) {
		out.NotRunning += web.Btoi(len(wanted.notRunning[a.ID]) > 0)
		count(&out.PatchCounts, inv, p.caveat(ctx, inv, lacks))
		security := inv.Security
		unwanted := excludedOn(a)
		for _, u := range lacks {
			v := wanted.judge(ctx, inv, u)
			security += unreported(u, v)
			t := tallies[v]
			if t == nil {
				t = &tally{Patch: u}
				if v.matches {
					t.in = missingOf(found, u)
					t.in.Security = t.in.Security || v.security
					t.in.Add(v.fixes)
					if cause := u.Cause(); cause != "" && !slices.Contains(t.in.Kept, cause) && len(t.in.Kept) < maxKept {
						t.in.Kept = append(t.in.Kept, cause)
					}
				}
				tallies[v] = t
			}
			t.machines++
			if t.in != nil && t.in.last != out.Scanned+out.Unknown {
				t.in.last = out.Scanned + out.Unknown
				t.in.Agents++
				t.in.Held += web.Btoi(u.Held)
				t.in.Excluded += web.Btoi(unwanted.KeepsBack(&u.PackageUpdate))
			}
		}
		out.Insecure += web.Btoi(security > 0 && !inv.Unknown())
	})
	for v, t := range tallies {
		if v.security {
			out.InsecureSince = earlier(out.InsecureSince, t.Since)
		}
		if t.in != nil && !t.New() {
			t.in.installed[t.Installed] += t.machines
		}
	}
	out.Unsure, out.Unread = wanted.doubts()
	for _, m := range found {
		if wanted.name == "" {
			m.CVEs = m.CVEs[:min(len(m.CVEs), maxCVEs)]
		}
		m.Installed = mostFrequent(m.installed)
		if after == nil || compare(*after, m.Patch) < 0 {
			out.Items = append(out.Items, m.Patch)
		}
	}
	slices.SortFunc(out.Items, compare)
	if len(out.Items) > limit {
		out.Items = out.Items[:limit]
		out.Next = cursor(out.Items[limit-1])
	}
	return out, nil
}

// caveat returns why a machine would not be compliant now, even with all listed updates.
func (p *Patches) caveat(ctx context.Context, inv *api.Inventory, lacks []*state.Patch) api.Caveat {
	if c := inv.BlindAt(time.Now()); c.Cause != "" {
		return c
	}
	return p.advisories.Caveat(ctx, inv, lacks)
}

// each calls f for the last scan of each selected machine, sorted by agent.
func (p *Patches) each(selector api.Selector, f func(*api.Agent, *api.Inventory, []*state.Patch)) {
	st := p.replica.State()
	st.EachScan(func(id string, inv *api.Inventory, lacks []*state.Patch) {
		a, _, ok := st.Member(id)
		if ok && a.RevokedAt.IsZero() && selector.Matches(&a) {
			f(&a, inv, lacks)
		}
	})
}

func missingOf(found map[[2]string]*missing, u *state.Patch) *missing {
	key := [2]string{u.Name, u.Candidate}
	if found[key] == nil {
		found[key] = &missing{Patch: api.Patch{Package: u.Name, Candidate: u.Candidate}, installed: map[string]int{}}
	}
	m := found[key]
	m.Since = earlier(m.Since, u.Since)
	return m
}

// count adds a machine to the counts, except for Insecure, which depends on its updates.
func count(c *api.PatchCounts, inv *api.Inventory, caveat api.Caveat) {
	c.SelfUpgrading += web.Btoi(inv.SelfUpgrades != "")
	if inv.Unknown() {
		c.Unknown++
		return
	}
	c.Scanned++
	c.RestartOnly += web.Btoi(inv.Pending == 0 && caveat.Cause == api.CaveatRestart)
	c.Outdated += web.Btoi(inv.Pending > 0)
	if caveat.Cause != "" && caveat.Cause != api.CaveatRestart {
		c.Blind, c.BlindOnly = c.Blind+1, c.BlindOnly+web.Btoi(inv.Pending == 0)
	}
	c.Reboot += web.Btoi(inv.Restart() != "")
	c.OldestScan, c.OldestLists = earlier(c.OldestScan, inv.At), earlier(c.OldestLists, inv.Refreshed)
}

// earlier returns the earlier of two times. Zero is unknown.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// maxCVEs is the number of CVEs that a patch lists, unless the request names its package.
const maxCVEs = 100

// maxKept is the number of causes that a patch lists. Agents can send any.
const maxKept = 8

// maxInstalled is the number of installed versions that a patch lists.
const maxInstalled = 5

func mostFrequent(counts map[string]int) []string {
	out := make([]string, 0, len(counts))
	for v := range counts {
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) })
	return out[:min(len(out), maxInstalled)]
}

// compare sorts security updates first, then the patches that most agents lack.
func compare(a, b api.Patch) int {
	return cmp.Or(
		cmp.Compare(web.Btoi(b.Security), web.Btoi(a.Security)), cmp.Compare(b.Agents, a.Agents),
		cmp.Compare(a.Package, b.Package), cmp.Compare(a.Candidate, b.Candidate),
	)
}

// cursor encodes the place of a patch in the order of the listing.
func cursor(p api.Patch) string {
	return strings.Join([]string{strconv.FormatBool(p.Security), strconv.Itoa(p.Agents), p.Package, p.Candidate}, " ")
}

func parseCursor(s string) (*api.Patch, error) {
	if s == "" {
		return nil, nil
	}
	f := strings.Split(s, " ")
	if len(f) == 4 {
		security, err := strconv.ParseBool(f[0])
		agents, err2 := strconv.Atoi(f[1])
		if err == nil && err2 == nil {
			return &api.Patch{Security: security, Agents: agents, Package: f[2], Candidate: f[3]}, nil
		}
	}
	return nil, api.Errorf(api.CodeInvalid, "after %.100q is not the end of a page", s).WithHint("send the field next of the last page")
}
