//go:build linux

package network

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/agent/fetch/images"
	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

const agentDir = "/var/lib/redflag-agent"

// outside is an internet with the month's package sources and registry.
type outside struct {
	*meteredMesh
	origin   *origin
	registry *harness.ImageRegistry
}

func (m *month) newOutside(t *testing.T) outside {
	t.Helper()
	o := outside{meteredMesh: &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "lan"}}
	host := harness.Must(o.internet.Host(netlab.Link{}))
	sendRealPackets(t, host)
	o.origin, o.registry = m.serve(t, host), harness.NewImageRegistry(t, host, host.IP+":5000", "")
	m.layers.push(o.registry)
	return o
}

// fleet is a node, and sites with Debian servers that are set up as first-patch-day.md says.
type fleet struct {
	outside
	servers []server
	// ownLists is what the machines have paid for their lists before they had an agent, in bytes.
	ownLists int64
}

type server struct {
	*harness.PrivateRoot
	host   *netlab.Host
	engine harness.ImageClient
	// pollPort is the agent's port of the connection that carries its polls.
	pollPort string
}

// newFleet returns a fleet without sites, on a day of the month. Its agents poll often until rest is called.
func (m *month) newFleet(t *testing.T, day int32) *fleet {
	t.Helper()
	f := &fleet{outside: m.newOutside(t)}
	f.origin.day.Store(day)
	f.CommandTime = time.Hour
	f.found()
	f.beginPeriodEarlier()
	sendRealPackets(t, f.Operator)
	f.Run("settings", "set", "poll.idle=5s")
	f.Run("mirror", "origins", "--allow", f.origin.address+","+f.registry.Host)
	return f
}

// switchOff finds the command in the manual that does the same as an enrolment with --no-auto-updates.
var switchOff = regexp.MustCompile(`(?ms)^cat >\S+/99no-unattended .*?^CONF\n`)

// addSite adds servers whose timer has fetched their lists three days ago, and returns their router.
func (f *fleet) addSite(name string, machines int) *netlab.Host {
	f.T.Helper()
	page := harness.Must(os.ReadFile(filepath.Join(harness.Repository, "docs/operations/automatic-updates.md")))
	router := harness.Must(f.internet.Router(fastLink))
	f.sites[name] = router
	for i := range machines {
		s := server{host: harness.Must(router.Host(netlab.Link{}))}
		sendRealPackets(f.T, s.host)
		s.PrivateRoot = harness.NewPrivateSystem(f.Mesh, s.host, filepath.Join(f.origin.dir, "root"), fmt.Sprint(name, i+1))
		f.Run("agents", "label", s.Agent, "site="+name)
		s.Write("/etc/apt/sources.list", f.origin.sourcesList("/etc/apt/keyrings/test.gpg"), 0o644)
		s.Write("/etc/apt/apt.conf.d/20auto-upgrades", `APT::Periodic::Update-Package-Lists "1";`, 0o644)
		before := f.routed(name)
		s.Must(`apt-get -qq update && touch -d '3 days ago' /var/lib/apt/lists/partial`)
		f.ownLists += f.routed(name) - before
		s.Must(string(switchOff.FindSubmatch(page)[0]))
		s.engine = harness.NewImageClient(f.T, s.host, s.Path(agentDir), images.DefaultAddress, f.registry.Host)
		f.servers = append(f.servers, s)
	}
	return router.Gateway()
}

func (f *fleet) atOnce(do func(server) error) {
	f.T.Helper()
	var all errgroup.Group
	for _, s := range f.servers {
		all.Go(func() error { return do(s) })
	}
	require.NoError(f.T, all.Wait())
}

// roll runs a rollout to all machines, which must succeed on each.
func (f *fleet) roll(args ...string) {
	f.T.Helper()
	f.Run(slices.Concat([]string{"rollout", "create"}, args, []string{"--to", "all", "--no-retry", "--watch"})...)
}

// scan scans all machines, each of which must see all of its updates.
func (f *fleet) scan() {
	f.T.Helper()
	f.roll("--kind", "scan")
	var machines []api.PatchAgent
	f.RunJSON(&machines, "patches", "--by", "machine")
	for _, m := range machines {
		require.False(f.T, m.Caveat.Cause.Blind(), "%+v", m)
	}
}

// nextDay runs apt's timer and the scan of a day. No connection but that of the polls has lasted through the night.
func (f *fleet) nextDay(day int) {
	f.T.Helper()
	f.origin.day.Store(int32(day))
	for _, s := range f.servers {
		s.Must("/usr/lib/apt/apt.systemd.daily update")
		require.NoError(f.T, s.host.Command(f.T.Context(), "ss", "--kill", "--tcp", "state", "established", "not", "sport", "=", s.pollPort).Run())
	}
	f.scan()
	for _, s := range f.servers {
		for suite, days := range f.origin.indexes {
			name := f.origin.address + "_" + strings.Replace(suite, "/", "_dists_", 1) + "_InRelease"
			require.Equal(f.T, days[day].text, s.Read(agentDir+"/lists/lists/"+name), "the lists of %s on day %d", s.Agent, day)
		}
	}
}

func (f *fleet) pull(ref string) {
	f.T.Helper()
	for _, s := range f.servers {
		f.AwaitEngineAddress(s.host, images.DefaultAddress)
	}
	f.atOnce(func(s server) error { return s.engine.Pull(f.T.Context(), f.registry.Host+"/"+ref) })
}

// release publishes a program, and waits until all machines have installed it.
func (f *fleet) release(version, program string) {
	f.T.Helper()
	shell(f.T, f.Dir, `cp "$1" app.bin`, program)
	f.Run("publish", f.Path("app.bin"), "--name", "app", "--version", version)
	f.roll("app", "--version", version)
}

// slowDown makes the links thin. Agents remember their speed until they restart.
func (f *fleet) slowDown() {
	f.T.Helper()
	for _, router := range f.sites {
		require.NoError(f.T, router.Shape(thinLink))
	}
	for _, s := range f.servers {
		s.Must("kill $(cat /run/agent.pid)")
	}
	f.awaitPollsAfter(time.Now().Add(5 * time.Second))
	for i, s := range f.servers {
		f.Within(5*time.Minute, "only the connection of the polls is left", func() bool {
			out := harness.Must(s.host.Command(f.T.Context(), "ss", "-Htn", "state", "established", "dst", f.First.Runtime.Mesh).Output())
			fields := strings.Fields(string(out))
			if len(fields) == 4 {
				_, f.servers[i].pollPort, _ = strings.Cut(fields[2], ":")
			}
			return len(fields) == 4
		})
	}
}

// hurry makes the agents poll often again, and waits until they do.
func (f *fleet) hurry() {
	f.T.Helper()
	f.Run("settings", "set", "poll.idle=5s")
	f.awaitPollsAfter(time.Now())
}

// finalEstimate repeats the preview while that says that deltas are not made yet: the node shares its processor with all machines.
func (f *fleet) finalEstimate() (estimate api.Price) {
	f.T.Helper()
	const mostPreviews = 4
	for range mostPreviews {
		var preview struct {
			Estimate api.Price `json:"price"`
			Deltas   []api.DeltaForecast
		}
		require.NoError(f.T, json.Unmarshal([]byte(f.Run("patches", "approve", "2026-12", "--reboot", "never", "--dry-run", "--json")), &preview))
		f.T.Logf("deltas of the preview: %+v", preview.Deltas)
		estimate = preview.Estimate
		if !slices.ContainsFunc(preview.Deltas, func(d api.DeltaForecast) bool { return d.Pending > 0 }) {
			break
		}
	}
	return estimate
}

// patchDay approves and installs a patch set, without restarts. It returns the price of a site, and what that has paid.
func (f *fleet) patchDay(site string) (p estimated) {
	f.T.Helper()
	sites := f.finalEstimate().Sites
	p.estimate = float64(sites[slices.IndexFunc(sites, func(s api.SitePrice) bool { return s.Site == site })].Bytes)
	_, shown, err := f.Try("patches", "approve", "2026-12", "--reboot", "never", "--yes")
	require.NoError(f.T, err, shown)
	f.T.Log(shown)
	for name := range f.sites {
		f.Run("agents", "label", name+"1", "ring=canary")
	}
	before := f.routed(site)
	f.roll("2026-12", "--wave", "label:ring=canary", "--soak", "1m")
	p.paid = float64(f.routed(site) - before)
	f.T.Logf("%s: price %.2f MB, paid %.2f MB", site, p.estimate/1e6, p.paid/1e6)
	for _, s := range f.servers {
		require.Subset(f.T, strings.Fields(s.Must(`dpkg-query --show --showformat='${Package}=${Version} '`)), f.origin.updates)
	}
	f.T.Log(f.Run("compliance"))
	return p
}
