//go:build linux

package network

import (
	"math"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/deltas/archives/archivestest"
	"redflag/internal/testing/netlab"
)

// The own payload of the month is redflag, from one release to the next.
const oldProgram, newProgram = "1fa3513", "b90709c"

// meteredPoll is the interval that the manual advises for a metered site.
const meteredPoll = 10 * time.Minute

// way is what a month costs a site with one way to update it, in bytes.
type way struct {
	idle, lists, patches, image, payload float64
	pointRelease                         float64 // not a part of the month
}

// estimated compares the price of a patch set with what the site has then paid for its rollout.
type estimated struct{ estimate, paid float64 }

// month has the results of all sites. Each figure is written by one story.
type month struct {
	*archive
	layers *update
	// payload is the operator's own program. packaged is its new version as a Debian package, for shops without RedFlag.
	payload, packaged *update

	shop, kiosk, cached, alone way
	idle, meteredIdle          float64 // of the shop
	metered, routed            float64 // the shop's events
	set, firstSet              estimated
	firstDay, withSnapshots    float64

	// crowded counts the stories that keep all processors busy with a month of lists.
	crowded sync.WaitGroup
}

// TestAMonthOfAShop measures what a month of real updates costs the link of a shop, with RedFlag and without.
func TestAMonthOfAShop(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	m := &month{archive: newArchive(t), layers: imageUpdate(t)}
	m.payload = &update{"payload", []string{harness.ReleasedBinary(t, oldProgram)}, []string{harness.ReleasedBinary(t, newProgram)}}
	m.packaged = asPackage(t, m.payload)
	finished := sideBySide(t, map[string]story{
		"shop": m.withRedFlag, "first": m.firstPatchDay, "snapshots": m.firstPatchDayWithSnapshots, "idle": m.whileIdle, "plain": m.withoutRedFlag,
	})
	m.leaveRows(t, finished)
}

// withRedFlag is the month of a shop and of a kiosk with one machine, with the default settings behind thin links.
func (m *month) withRedFlag(t *testing.T, ready func()) {
	t.Helper()
	m.crowded.Add(1)
	listsDone := sync.OnceFunc(m.crowded.Done)
	defer listsDone()
	ready()
	f := m.newFleet(t, 0)
	shop, kiosk := f.addSite("shop", shopMachines), f.addSite("kiosk", 1)
	f.scan()
	f.pull("app:1")
	f.release("1", m.payload.old[0])
	f.slowDown()

	billed := f.usage("shop").Bill.Total
	measure := func(name string, ofShop, ofKiosk *float64, event func()) {
		links := []*meter{newMeter(t, shop), newMeter(t, kiosk)}
		event()
		awaitQuiet(f.Mesh, links[0])
		*ofShop, *ofKiosk = links[0].bytes(), links[1].bytes()
		t.Logf("%s: %.2f MB for the shop, %.2f MB for the kiosk, in %s", name, *ofShop/1e6, *ofKiosk/1e6, time.Since(links[0].began).Round(time.Second))
	}
	measure("lists", &m.shop.lists, &m.kiosk.lists, func() {
		for day := 1; day <= monthDays; day++ {
			f.nextDay(day)
		}
	})
	measure("point release", &m.shop.pointRelease, &m.kiosk.pointRelease, func() { f.nextDay(pointDay) })
	listsDone()
	f.rest()
	measure("image", &m.shop.image, &m.kiosk.image, func() { f.pull("app:2") })
	measure("payload", &m.shop.payload, &m.kiosk.payload, func() { f.release("2", m.payload.fresh[0]) })
	measure("patches", &m.shop.patches, &m.kiosk.patches, func() { m.set = f.patchDay("shop") })
	f.hurry()
	m.metered = float64(f.usage("shop").Bill.Total - billed)
	m.routed = m.shop.lists + m.shop.pointRelease + m.shop.image + m.shop.payload + m.shop.patches
	t.Logf("bill %.2f MB, router %.2f MB", m.metered/1e6, m.routed/1e6)
}

// firstPatchDay is that of one machine whose installed versions no source has any more.
func (m *month) firstPatchDay(t *testing.T, ready func()) {
	t.Helper()
	ready()
	m.firstDay, m.firstSet = m.newFleet(t, monthDays).firstPatchDay()
}

// firstPatchDayWithSnapshots is the same with an archive of snapshots, from which the node takes those versions.
func (m *month) firstPatchDayWithSnapshots(t *testing.T, ready func()) {
	t.Helper()
	ready()
	m.crowded.Wait() // a rebuild has a low priority and a time limit, and a real machine has its own processor
	f := m.newFleet(t, monthDays)
	host := harness.Must(f.internet.Host(netlab.Link{}))
	old := harness.Must(filepath.Glob(filepath.Join(m.dir, "old", "*.deb")))
	address := serveOn(t, host, archivestest.New(t, old...))
	f.Run("mirror", "origins", "--allow", address)
	f.Run("settings", "set", "mirror.archives=http://"+address)
	m.withSnapshots, _ = f.firstPatchDay()
}

// firstPatchDay enrols and patches one machine. It returns all bytes of its link, and those of the rollout.
func (f *fleet) firstPatchDay() (bytes float64, set estimated) {
	f.T.Helper()
	f.origin.dropped.Store(true)
	f.Run("settings", "set", "agent.deltas=always") // as on a thin link, without the wait
	f.addSite("first", 1)
	f.scan()
	set = f.patchDay("first")
	bytes = float64(f.routed("first") - f.ownLists)
	f.T.Logf("the first patch day: %.2f MB", bytes/1e6)
	return bytes, set
}

// whileIdle has shops that have got an update together, and then have nothing to do. Polls come at random
// times, so it takes the mean of several.
func (m *month) whileIdle(t *testing.T, ready func()) {
	t.Helper()
	const (
		// A machine hears of a change at a usual poll, and its first poll after that is a whole one.
		settling = (time.Minute+meteredPoll)*3/2 + 30*time.Second
		counting = 11 * time.Minute
		// meteredCounting has 32 polls on average.
		meteredCounting = 2 * meteredPoll
	)
	ready()
	s := &meteredMesh{siteMesh: newEmptySiteMesh(t), network: "lan"}
	s.found()
	shops := []string{"north", "south", "east", "west", "centre"}
	meteredShops := []string{"harbour", "island", "summit", "valley"}
	for _, name := range shops {
		s.namedSite(name, netlab.Link{}, shopMachines)
	}
	for _, name := range meteredShops {
		s.site(name, netlab.Link{}, shopMachines, "--label", "site="+name, "--label", "tariff=metered")
	}
	s.fresh("1", 8<<20)
	s.AwaitRollout(s.install("1", "all"))
	for _, name := range meteredShops {
		s.Run("settings", "set", "site.monthly_limit=1GB", "--label", "site="+name)
	}
	s.rest()
	// This must be the last change of any setting. A machine that has it would hear of a later one only at its next poll.
	s.Run("settings", "set", "poll.idle="+meteredPoll.String(), "--label", "tariff=metered")
	time.Sleep(settling)
	metersOf := func(names []string) (links []*meter) {
		for _, name := range names {
			links = append(links, newMeter(t, s.sites[name].Gateway()))
		}
		return links
	}
	usual := metersOf(shops)
	metered := metersOf(meteredShops)
	time.Sleep(counting)
	for _, link := range usual {
		t.Logf("an idle shop: %.1f MB", link.monthly()/1e6)
		m.idle += link.monthly() / float64(len(usual))
	}
	time.Sleep(meteredCounting - counting)
	m.meteredIdle = meteredMonth(t, metered)
	s.requireUndisturbed()
	t.Logf("idle: %.2f MB, metered %.2f MB", m.idle/1e6, m.meteredIdle/1e6)
}

// meteredMonth returns the bytes that an idle shop with one of these links needs in a month.
func meteredMonth(t *testing.T, links []*meter) float64 {
	t.Helper()
	var bytes, polls, scaled float64
	for _, link := range links {
		t.Logf("a metered shop: %.0f bytes in %.0f polls", link.bytes(), link.connections())
		bytes += link.bytes()
		polls += link.connections() // at this interval, each has its own
		scaled += link.monthly() / float64(len(links))
	}
	require.GreaterOrEqual(t, polls, 1.0)
	// The polls may be fewer than their average by chance.
	return max(scaled, bytes/polls*shopMachines*float64(monthDays*24*time.Hour/meteredPoll))
}

// leaveRows leaves each row whose stories have finished.
func (m *month) leaveRows(t *testing.T, finished map[string]bool) {
	t.Helper()
	leave := func(story, name string, value float64, unit, goal string) {
		if finished[story] {
			harness.LeaveRow(t, name, value, unit, goal)
		}
	}
	column := func(story, idleStory, name string, w way, listsGoal, goal string) {
		leave(idleStory, name+": idle, 30 days", w.idle/1e6, "MB", "")
		leave(story, name+": lists and scans", w.lists/1e6, "MB", listsGoal)
		leave(story, name+": a patch set with a kernel", w.patches/1e6, "MB", "")
		leave(story, name+": an image update", w.image/1e6, "MB", "")
		leave(story, name+": an own payload", w.payload/1e6, "MB", "")
		if finished[idleStory] {
			leave(story, name+": the month", (w.idle+w.lists+w.patches+w.image+w.payload)/1e6, "MB", goal)
		}
	}
	metered := m.shop
	metered.idle = m.meteredIdle
	m.shop.idle = m.idle
	m.kiosk.idle = m.idle / shopMachines
	column("shop", "idle", "RedFlag", m.shop, "≤ 6", "≤ 96")
	column("shop", "idle", "RedFlag, metered", metered, "", "≤ 36")
	column("plain", "plain", "caches in the shop", m.cached, "", "")
	column("plain", "plain", "each machine for itself", m.alone, "", "")
	column("shop", "idle", "RedFlag, one machine", m.kiosk, "", "≤ 55")
	off := func(claim, truth float64) float64 { return 100 * math.Abs(claim/truth-1) }
	leave("shop", "error of the bill", off(m.metered, m.routed), "%", "≤ 5")
	leave("shop", "error of the patch set's price", off(m.set.estimate, m.set.paid), "%", "≤ 20")
	leave("shop", "the lists of a point release", m.shop.pointRelease/1e6, "MB", "≤ 2")
	leave("plain", "the same with caches in the shop", m.cached.pointRelease/1e6, "MB", "")
	leave("plain", "the same, each machine for itself", m.alone.pointRelease/1e6, "MB", "")
	leave("first", "a first patch day with that set", m.firstDay/1e6, "MB", "")
	leave("first", "error of its price", off(m.firstSet.estimate, m.firstSet.paid), "%", "≤ 20")
	leave("snapshots", "a first patch day with an archive", m.withSnapshots/1e6, "MB", "≤ 25")
}
