package policy

import (
	"context"
	"crypto/rand"
	"net/url"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// fixScanTime is how long a fix waits for a scan. A machine that takes longer counts as unknown.
const fixScanTime = 5 * time.Minute

// FixState says where a machine stands with one fix. It is empty for a machine that the fix does not concern.
type FixState string

// The states.
const (
	FixMissing    FixState = "missing"
	FixNotRunning FixState = "not_running" // installed, but the machine or a service has yet to restart
	FixUnknown    FixState = "unknown"     // the machine has not scanned, or its scan may lack updates or services
	FixRunning    FixState = "running"
)

// FixMachine is a machine that a fix concerns.
type FixMachine struct {
	Agent string   `json:"agent"`
	Fix   FixState `json:"fix"`
	// Detail names the packages that are missing, what has to restart, or why nothing is known.
	Detail string `json:"detail,omitempty"`
	// Condition is that of api.Agent.
	Condition *api.Condition `json:"condition,omitempty"`

	record *api.Agent
	// scanned says that the machine has answered the scan, and needsReboot that more than its services has to restart.
	scanned, needsReboot bool
	// hidesServices says that the machine is unknown only because its agent cannot see which code its services run.
	hidesServices bool
	isCanary      bool
}

// showsUpdates reports whether it is known which updates of the fix the machine lacks.
func (m *FixMachine) showsUpdates() bool {
	return m.scanned && (m.Fix != FixUnknown || m.hidesServices)
}

// Finding says which machines lack a fix.
type Finding struct {
	// Selected counts all machines, and Machines has those that the fix concerns, sorted by name.
	Selected int           `json:"selected"`
	Machines []*FixMachine `json:"machines"`
	// Unmanaged names the machines without a package manager that RedFlag can read. They are not in Machines.
	Unmanaged []string `json:"unmanaged,omitempty"`
	// OldestScan and OldestLists are those of api.PatchCounts, and Unsure is that of api.PatchList.
	OldestScan  time.Time `json:"oldest_scan,omitzero"`
	OldestLists time.Time `json:"oldest_lists,omitzero"`
	Unsure      int       `json:"unsure,omitempty"`

	all     map[string]*FixMachine
	updates [][2]string // by name and version
	// packages has the names of the fix, also of those that are installed already.
	packages []string
}

// In returns the names of the machines that are in a state.
func (d *Finding) In(state FixState) []string { return namesOf(inState(d.Machines, state)) }

func inState(machines []*FixMachine, states ...FixState) []*FixMachine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *FixMachine) bool { return !slices.Contains(states, m.Fix) })
}

func namesOf(machines []*FixMachine) (names []string) {
	for _, m := range machines {
		names = append(names, m.Agent)
	}
	return names
}

// Find has the machines fetch their package lists and scan, and returns what they lack.
func (f *Fix) Find(ctx context.Context) (*Finding, error) {
	req := fixScan(f.Machines)
	req.Plan.Urgent = true // or a machine's own lists would do, which can be days old
	scanned, err := f.scan(ctx, req)
	if err != nil {
		return nil, err
	}
	return f.look(ctx, scanned, nil)
}

// Review has the machines scan that lacked the fix before, and returns what they lack now.
func (f *Fix) Review(ctx context.Context, before *Finding) (*Finding, error) {
	scanned, err := f.scan(ctx, fixScan(api.Selector{Agents: namesOf(before.Machines)}))
	if err != nil {
		return nil, err
	}
	for id, m := range before.all {
		scanned[id] = scanned[id] || m.Fix == ""
	}
	return f.look(ctx, scanned, before.Machines)
}

func fixScan(machines api.Selector) api.CreateRolloutRequest {
	return ScanRequest("scan-fix-"+strings.ToLower(rand.Text()[:8]), machines)
}

// scan returns the machines on which a new scan has succeeded.
func (f *Fix) scan(ctx context.Context, req api.CreateRolloutRequest) (scanned map[string]bool, err error) {
	scan, err := f.Client.CreateRollout(ctx, req)
	if err != nil {
		return nil, err
	}
	if _, err := awaitScan(ctx, f.Client, scan, fixScanTime); err != nil {
		return nil, err
	}
	done, err := api.List[api.Command](ctx, f.Client, "/v1/commands", url.Values{"rollout": {req.ID}, "state": {string(api.StateSucceeded)}}, 0)
	scanned = map[string]bool{}
	for _, c := range done {
		scanned[c.AgentID] = true
	}
	return scanned, err
}

// look reads the last scans. Each step overrides the states of the one before. The fix concerns the machines in treated,
// whatever they have now.
func (f *Fix) look(ctx context.Context, scanned map[string]bool, treated []*FixMachine) (*Finding, error) {
	d := &Finding{Machines: []*FixMachine{}, all: map[string]*FixMachine{}}
	agents, err := api.List[api.Agent](ctx, f.Client, "/v1/agents", f.query(), 0)
	if err != nil {
		return nil, err
	}
	agents = slices.DeleteFunc(agents, func(a api.Agent) bool { return !a.RevokedAt.IsZero() })
	for i, a := range agents {
		d.all[a.ID] = &FixMachine{Agent: a.ID, Condition: a.Condition, record: &agents[i], scanned: scanned[a.ID]}
	}
	for _, m := range treated {
		d.note(m.Agent, FixRunning, "")
	}
	packages, holders, err := f.installed(ctx)
	if err != nil {
		return nil, err
	}
	d.packages = packages
	filters, err := f.findUpdates(ctx, d, packages)
	if err != nil {
		return nil, err
	}
	concerned := namesOf(treated)
	for _, name := range f.Packages {
		hasUpdate := slices.ContainsFunc(d.updates, func(u [2]string) bool { return u[0] == name })
		if len(holders[name]) == 0 && !hasUpdate { // a mistyped name must not pass for good news
			return nil, api.Errorf(api.CodeNotFound, "no machine has a package or a source package named %s, as far as their scans show", name).
				WithHint("search for the name with redflag packages --name '*%s*'", name)
		}
		concerned = append(concerned, holders[name]...)
	}
	slices.Sort(concerned)
	if err := f.findDoubts(ctx, d, concerned); err != nil {
		return nil, err
	}
	if err := f.findAffected(ctx, d, filters); err != nil {
		return nil, err
	}
	if err := f.findHiddenServices(ctx, d, concerned); err != nil {
		return nil, err
	}
	for _, a := range agents {
		if m := d.all[a.ID]; m.Fix != "" {
			d.Machines = append(d.Machines, m)
		}
	}
	d.Selected = len(agents)
	return d, nil
}

// note sets the state of a machine, unless that has enrolled since the machines were listed.
func (d *Finding) note(agent string, state FixState, detail string) {
	if m := d.all[agent]; m != nil {
		m.Fix = state
		m.Detail = detail
	}
}

// query returns the selector of the fix, with pairs of keys and values.
func (f *Fix) query(pairs ...string) url.Values {
	q := url.Values{"select": strings.Fields(f.Machines.String())}
	for pair := range slices.Chunk(pairs, 2) {
		q.Set(pair[0], pair[1])
	}
	return q
}

// installed returns the packages that the names of the fix stand for, and by name the machines that have one. The name of a
// source stands for all that is built from it, as openssl does for libssl3.
func (f *Fix) installed(ctx context.Context) (packages []string, holders map[string][]string, err error) {
	holders = map[string][]string{}
	for _, name := range f.Packages {
		packages = append(packages, name)
		for _, key := range []string{"name", "source"} {
			agents, err := api.List[api.PackageAgent](ctx, f.Client, "/v1/packages/agents", f.query(key, name), 0)
			if err != nil {
				return nil, nil, err
			}
			for _, a := range agents {
				for _, p := range a.Packages {
					if p.Kind == api.PackageDeb || p.Kind == api.PackageRPM {
						packages = append(packages, p.Name)
						holders[name] = append(holders[name], a.Agent)
					}
				}
			}
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages), holders, nil
}

// findUpdates notes the updates of the fix and the age of the scans. It returns a filter for each CVE and package.
func (f *Fix) findUpdates(ctx context.Context, d *Finding, packages []string) (filters []url.Values, err error) {
	add := func(list *api.PatchList, filter url.Values) {
		for _, p := range list.Items {
			d.updates = append(d.updates, [2]string{p.Package, p.Candidate})
			d.packages = append(d.packages, p.Package)
		}
		d.OldestScan = list.OldestScan
		d.OldestLists = list.OldestLists
		filters = append(filters, filter)
	}
	approval := *f.Default.Approval
	approval.Machines = f.Machines
	for _, cve := range f.CVEs {
		list, err := approval.FixesOf(ctx, cve)
		if err != nil {
			return nil, err
		}
		d.Unsure = list.Unsure
		add(&list, f.query("cve", cve))
	}
	for _, name := range packages {
		list, err := get[api.PatchList](ctx, f.Client, "/v1/patches?"+f.query("package", name, "limit", "1000").Encode())
		if err != nil {
			return nil, err
		}
		add(&list, f.query("package", name))
	}
	return filters, nil
}

// findAffected notes the machines that lack an update of the fix, or a restart for it.
func (f *Fix) findAffected(ctx context.Context, d *Finding, filters []url.Values) error {
	missing := map[string][]string{}
	for _, filter := range filters {
		listed, err := api.List[api.PatchAgent](ctx, f.Client, "/v1/patches/agents", filter, 0)
		if err != nil {
			return err
		}
		for _, a := range listed {
			switch {
			case a.NotRunning:
				d.noteReboot(&a)
				d.packages = append(d.packages, strings.Split(a.Fixing, ", ")...)
			case a.Fixing != "":
				missing[a.Agent] = append(missing[a.Agent], strings.Split(a.Fixing, ", ")...)
			case a.Candidate != "":
				missing[a.Agent] = append(missing[a.Agent], filter.Get("package"))
			}
		}
	}
	for agent, names := range missing {
		slices.Sort(names)
		d.note(agent, FixMissing, strings.Join(slices.Compact(names), ", "))
	}
	return nil
}
