//go:build linux

package dashboard

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// shops has the number of machines in each site.
var shops = map[string]int{"bergen": 4, "berlin": 6, "ferry": 3, "hamburg": 4, "lyon": 3, "milan": 4, "porto": 3, "vienna": 3}

// TestMorningOfThirtyMachines takes a fleet through twelve days, and reads the answers to the morning's questions on
// the Overview. With pictures, it takes those of the README and the manual.
func TestMorningOfThirtyMachines(t *testing.T) {
	chromium := needDashboard(t)
	if !takesPictures() {
		tier.Release(t, "patches thirty machines")
	}
	harness.NeedPrivateRoots(t)
	f := newShopFleet(t)
	f.liveThroughTwelveDays()

	b := newBrowser(f.Mesh, chromium, f.First.Runtime.API)
	call(b, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Europe/Berlin"})
	call(b, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: fmt.Sprintf(shiftedClock, f.ahead.Milliseconds())})
	b.open("/")
	b.fill("Credential", operatorKey(f.Mesh)+kb.Enter)
	for card, answers := range map[string][]string{
		"Needs attention":                {"hamburg-2", "lyon-3 is silent", "porto-1 has overdue security updates", "ferry has used 80 %"},
		"Machines by site":               {"23 of 30 machines up to date", "broken: 1", "silent: 1", "overdue: 1", "scheduled: 4"},
		"Tonight and the next patch day": {"4 machines change", "in milan", "Next patch day: " + f.patchDay.Format("Mon 2006-01-02")},
		"Missing security fixes":         {"5 machines lack a security fix", "Down from 18 machines 7 days ago", "1 overdue"},
		"Data on the links this month":   {"used", "saved", "near data cap"},
	} {
		for _, answer := range answers {
			b.until(card+" has "+answer, fmt.Sprintf(`document.querySelector('section[aria-label=%q]')?.innerText.includes(%q)`, card, answer))
		}
	}
	b.see("The server n1 is well")
	b.illustrate("dashboard")
	b.shoot("morning")
	for name, path := range map[string]string{"machines": "/agents", "sites": "/sites", "rollouts": "/rollouts", "health": "/health", "broken": "/agents/hamburg-2", "overdue": "/agents/porto-1"} {
		b.open(path)
		b.shoot("morning-" + name)
	}
	b.requireQuiet()
}

// shiftedClock is a script that sets the clock of a page ahead by some milliseconds.
const shiftedClock = `Date = class extends Date {
	constructor(...given) { super(...(given.length > 0 ? given : [Date.now()])); }
	static now() { return super.now() + %d; }
}`

// shopFleet is a node, the machines of shops, and their package source, on a calendar of their own.
type shopFleet struct {
	*harness.Mesh
	calendar *harness.Calendar
	machines map[string]*harness.PrivateRoot
	source   harness.PatchSource
	timer    string // the directory with the keys of the policy

	firstDay, patchDay time.Time
	ahead              time.Duration // of the real clock
}

func newShopFleet(t *testing.T) *shopFleet {
	t.Helper()
	f := &shopFleet{calendar: harness.NewCalendar(t), machines: map[string]*harness.PrivateRoot{}}
	nextMonth := time.Now().UTC().AddDate(0, 0, 45)
	f.firstDay = time.Date(nextMonth.Year(), nextMonth.Month(), 2, 6, 30, 0, 0, time.UTC)
	f.patchDay = f.firstDay.AddDate(0, 0, 16)
	f.calendar.Jump(f.firstDay)
	f.Mesh = &harness.Mesh{T: t, Bin: f.calendar.Binary, Dir: t.TempDir()}
	f.Found()
	f.Run("settings", "set", "poll.idle=3s", "poll.pending=1s", "poll.installing=1s", "poll.downloading=1s")
	for site, size := range shops {
		for n := range size {
			f.addMachine(site, fmt.Sprintf("%s-%d", site, n+1))
		}
	}
	f.timer = f.DelegatePatchSets("timer", "*-monthly")
	policy := fmt.Sprintf("when: third %s 02:00-05:00 Europe/Berlin\nsecurity: true\nkeyring: %s\n", f.patchDay.Weekday(), f.source.Key)
	require.NoError(t, os.WriteFile(f.Path("monthly.yaml"), []byte(policy), 0o600))
	f.runPolicy()
	return f
}

// addMachine starts a machine with libssl3. Those of berlin and milan also have curl.
func (f *shopFleet) addMachine(site, name string) {
	m := harness.NewPrivateSystem(f.Mesh, nil, "/", name, "--swarm-listen", "127.0.0.1:0")
	f.machines[name] = m
	f.Run("agents", "label", name, "site="+site)
	if f.source.AptSource == nil {
		f.source = harness.NewPatchSource(f.T, m)
		f.source.Date = f.firstDay
		f.release("libssl3", "1.0")
		f.release("curl", "1.0")
	}
	f.source.Use(m)
	m.Write("/etc/apt/apt.conf.d/99calendar", `Acquire::Check-Date "false";`, 0o644) // apt has the real clock
	m.Write("/etc/apt/apt.conf.d/99no-unattended", `APT::Periodic::Update-Package-Lists "0";`, 0o644)
	packages := "libssl3"
	if slices.Contains([]string{"berlin", "milan"}, site) {
		packages += " curl"
	}
	m.Must("apt-get -q update && apt-get -qy install " + packages)
}

// release adds a version of a package with 2 MB, of which little changes.
func (f *shopFleet) release(name, version string) {
	library := string(harness.Random(uint64(len(name)), 2_000_000)) + version
	f.source.Release(version, harness.Deb{Name: name, Files: map[string]string{"usr/share/" + name + "/library": library}})
}

func (f *shopFleet) runPolicy() {
	f.Run("patches", "run", "--file", f.Path("monthly.yaml"), "--keys", f.timer)
}

func (f *shopFleet) liveThroughTwelveDays() {
	f.skipTo(2, func() { f.release("libssl3", "1.1") })
	f.Finish("rollout", "create", "--kind", "scan", "--to", "all")
	f.skipTo(4, nil)
	libssl := f.approve("libssl")
	f.install(libssl, "label:site=berlin,ferry,vienna")
	f.skipTo(6, nil)
	f.install(libssl, "label:site=bergen,hamburg,lyon,milan")
	f.install(libssl, "agent:porto-2,porto-3")
	require.NoError(f.T, os.WriteFile(f.Path("video"), harness.Random(1, 42_000_000), 0o600))
	f.Run("publish", f.Path("video"), "--name", "video", "--version", "1.0")
	f.Finish("rollout", "create", "video", "--version", "1.0", "--to", "label:site=ferry,bergen")
	f.skipTo(10, func() { f.release("curl", "1.1") })
	f.Finish("rollout", "create", "--kind", "scan", "--to", "all")
	f.skipTo(12, nil)
	curl := f.approve("curl", "--only", "curl")
	f.install(curl, "label:site=berlin")
	f.Run("rollout", "create", "patches", "--version", curl, "--to", "label:site=milan", "--window", "daily 02:00-05:00 Europe/Berlin")

	broken := f.machines["hamburg-2"]
	broken.Publish(broken.Pack(harness.Deb{Name: "receipt-printer", Version: "2.1", Postinst: "exit 1", Postrm: "exit 1"}), "receipt-printer", "2.1", "--type", "deb")
	broken.WantState("failed", broken.RollOut("receipt-printer", "2.1"))
	stopAgents(f.machines["lyon-3"])
	f.setCaps()
	for agent, want := range map[string]api.ConditionCode{"hamburg-2": api.ConditionBroken, "lyon-3": api.ConditionSilent, "porto-1": api.ConditionOverdue} {
		f.Within(5*time.Minute, agent+" is "+want.Words(), func() bool { return f.AgentView(agent).Condition.Code == want })
	}
}

// approve signs a set, and returns its version.
func (f *shopFleet) approve(name string, flags ...string) (set string) {
	set = time.Now().Add(f.ahead).UTC().Format(time.DateOnly) + "-" + name
	f.source.Approve(set, append([]string{"--security", "--reboot", "never", "--rehearse-within", "0s", "--keyring", f.source.Key}, flags...)...)
	return set
}

func (f *shopFleet) install(set, to string) {
	var r api.Rollout
	f.RunJSON(&r, "rollout", "create", "patches", "--version", set, "--to", to)
	f.Within(10*time.Minute, "the set is installed", func() bool {
		f.RunJSON(&r, "rollout", "show", r.ID)
		return r.State.Ended()
	})
	require.Equal(f.T, r.Agents, r.Counts[api.StateSucceeded])
}

// setCaps gives the ferry a data cap of which it has used most, and two shops one with room.
func (f *shopFleet) setCaps() {
	var ferry api.SiteDetail
	f.RunJSON(&ferry, "sites", "show", "ferry")
	f.Run("settings", "set", fmt.Sprintf("site.monthly_limit=%dkB", max(ferry.Bill.Total/860_000*1000, ferry.Bill.Total/900)), "--label", "site=ferry")
	for _, site := range []string{"bergen", "porto"} {
		f.Run("settings", "set", "site.monthly_limit=200MB", "--label", "site="+site)
	}
}

func stopAgents(machines ...*harness.PrivateRoot) {
	for _, m := range machines {
		m.Must("touch /run/agent.off; kill $(cat /run/agent.pid)")
	}
	for _, m := range machines {
		m.Must("while test -d /proc/$(cat /run/agent.pid); do sleep 0.1; done")
	}
}

// skipTo switches everything off until the morning of a day. The source may change meanwhile.
func (f *shopFleet) skipTo(day int, meanwhile func()) {
	var all []*harness.PrivateRoot
	for _, m := range f.machines {
		all = append(all, m)
	}
	stopAgents(all...)
	f.First.Stop()
	morning := f.firstDay.AddDate(0, 0, day)
	f.calendar.Jump(morning)
	f.ahead = time.Until(morning)
	f.source.Date = morning
	if meanwhile != nil {
		meanwhile()
	}
	f.First.Start()
	f.Retry("the node answers", "nodes")
	for _, m := range all {
		m.Must("rm /run/agent.off")
	}
	f.Eventually("all machines poll", func() bool {
		status, _, _ := f.Try("status")
		return strings.Contains(status, "30 of 30 online")
	})
	f.runPolicy()
}
