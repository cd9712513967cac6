//go:build linux

package network

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
)

// These packages of Debian 12 have about 3, 6 and 9 MB.
var (
	smallSet  = []string{"libssl3", "libcurl4", "curl"}
	mediumSet = slices.Concat(smallSet, []string{"openssl", "libsystemd-shared"})
	largeSet  = slices.Concat(mediumSet, []string{"perl-modules-5.36"})
)

var (
	lossyLink     = badLink{Quality: netlab.Quality{Rate: 512_000, Delay: 350 * time.Millisecond, Queue: time.Second, Loss: 0.015}, machines: 3}
	slowLink      = badLink{Quality: netlab.Quality{Rate: 96_000, Delay: 750 * time.Millisecond, Queue: 3 * time.Second, Loss: 0.005}, machines: 3}
	flappingLink  = badLink{Quality: netlab.Quality{Rate: 512_000, Delay: 25 * time.Millisecond, Queue: time.Second}, up: time.Minute, down: 2 * time.Minute, machines: 3}
	satelliteLink = badLink{Quality: netlab.Quality{Rate: 6_000_000, Delay: 350 * time.Millisecond, Queue: time.Second}, machines: 1}
)

// The ways to get a patch set over a link.
const (
	byDeltas = iota
	byWholeFiles
	byAptCache
	byApt
	byCurl
)

var wayNames = [...]string{"RedFlag", "RedFlag, whole files", "apt-cacher-ng", "apt on each machine", "one copy with curl"}

// trial is one patch set on one kind of link. Each way has a link of its own, and writes its own results.
type trial struct {
	name                string
	link                badLink
	packages            []string
	bytesGoal, timeGoal string // for whole files

	set         *update
	costs       [len(wayNames)]cost
	usageErrors [len(wayNames)]float64
}

// largePayload is the download of a payload over satelliteLink.
type largePayload struct {
	name        string
	settings    []string
	bytes, rate float64
}

const (
	largePayloadSize = 50_000_000
	// Machines need the processor to plan a patch set and to apply deltas, so their sites begin one after the other.
	stagger       = 25 * time.Second
	payloadsAfter = 14 * stagger
)

// TestBadLinks measures a patch day behind links with delay, loss and outages, with RedFlag and without.
func TestBadLinks(t *testing.T) {
	if !row.Recording() {
		t.Skip("make bench measures it")
	}
	trials := []*trial{
		{name: "lossy", link: lossyLink, packages: mediumSet, bytesGoal: "≤ 125", timeGoal: "≤ 1"},
		{name: "slow", link: slowLink, packages: smallSet, bytesGoal: "≤ 140", timeGoal: "≤ 1.5"},
		{name: "flapping", link: flappingLink, packages: largeSet, bytesGoal: "≤ 130", timeGoal: "≤ 180"},
		{name: "satellite", link: satelliteLink, packages: largeSet, bytesGoal: "≤ 112", timeGoal: "≤ 1.4"},
	}
	payloads := []*largePayload{{name: "without a cap"}, {name: "with a cap", settings: []string{"site.download_limit=5500kbit"}}}
	stories := map[string]story{}
	old, fresh, _ := twoNewest(t, largeSet...)
	require.Len(t, fresh, len(largeSet), "apt must offer two versions of %v; this needs Debian 12 with its security archive", largeSet)
	all := &update{old: download(t, old...), fresh: download(t, fresh...)}
	for i, tr := range trials {
		tr.set = all.only(tr.packages)
		stories[tr.name+"-deltas"] = tr.withRedFlag(byDeltas, time.Duration(len(trials)+2*i)*stagger)
		stories[tr.name+"-whole"] = tr.withRedFlag(byWholeFiles, time.Duration(i)*stagger, "agent.deltas=never")
		stories[tr.name+"-cache"] = tr.withoutRedFlag(byAptCache, (*remoteSite).withAptCache)
		stories[tr.name+"-apt"] = tr.withoutRedFlag(byApt, (*remoteSite).withApt)
		stories[tr.name+"-curl"] = tr.withoutRedFlag(byCurl, (*remoteSite).withCurl)
	}
	for _, p := range payloads {
		stories["payload "+p.name] = p.measure
	}
	sideBySide(t, stories)
	if t.Failed() || slices.ContainsFunc(trials, func(tr *trial) bool { return slices.Contains(tr.costs[:], cost{}) }) { // -run has left some out
		return
	}
	for way := range wayNames {
		for _, tr := range trials {
			tr.leaveCost(t, way)
		}
	}
	for _, tr := range trials {
		tr.leaveComparison(t)
	}
	satellite := trials[len(trials)-1].costs
	harness.LeaveRow(t, "satellite: time with deltas against whole files", satellite[byDeltas].seconds/satellite[byWholeFiles].seconds, "times", "≤ 1")
	for _, p := range payloads {
		harness.LeaveRow(t, "satellite, 50 MB "+p.name+": traffic", 100*p.bytes/largePayloadSize, "%", "≤ 112")
		harness.LeaveRow(t, "satellite, 50 MB "+p.name+": rate once under way", p.rate/1e6, "Mbit/s", "≥ 4.5")
	}
}

// only returns the update of some of the packages.
func (u *update) only(names []string) *update {
	other := func(path string) bool {
		name, _, _ := strings.Cut(filepath.Base(path), "_")
		return !slices.Contains(names, name)
	}
	return &update{old: slices.DeleteFunc(slices.Clone(u.old), other), fresh: slices.DeleteFunc(slices.Clone(u.fresh), other)}
}

func (tr *trial) withRedFlag(way int, after time.Duration, settings ...string) story {
	return func(t *testing.T, ready func()) {
		t.Helper()
		s := newRemoteSite(t, tr.link)
		s.CommandTime = 15 * time.Minute
		f := s.startAgents(settings...)
		f.approve(tr.set)
		ready()
		time.Sleep(after)
		tr.costs[way], tr.usageErrors[way] = f.patch(tr.set)
	}
}

func (tr *trial) withoutRedFlag(way int, prepare func(*remoteSite, *update) []plainDownload) story {
	return func(t *testing.T, ready func()) {
		t.Helper()
		s := newRemoteSite(t, tr.link)
		downloads := prepare(s, tr.set)
		ready()
		tr.costs[way] = s.measurePlain(tr.set, downloads)
	}
}

func (p *largePayload) measure(t *testing.T, ready func()) {
	t.Helper()
	s := newRemoteSite(t, satelliteLink)
	s.CommandTime = 15 * time.Minute
	f := s.startAgents(p.settings...)
	f.fresh("1", largePayloadSize)
	ready()
	time.Sleep(payloadsAfter)
	p.bytes, p.rate = f.download(largePayloadSize)
	t.Logf("%.1f MB at %.2f Mbit/s", p.bytes/1e6, p.rate/1e6)
}

func (tr *trial) leaveCost(t *testing.T, way int) {
	t.Helper()
	var goal string
	if way == byWholeFiles {
		goal = tr.bytesGoal
	}
	name := wayNames[way] + ": " + tr.name
	harness.LeaveRow(t, name+", traffic", 100*tr.costs[way].bytes/float64(tr.set.size()), "%", goal)
	harness.LeaveRow(t, name+", time", tr.costs[way].seconds, "s", "")
}

func (tr *trial) leaveComparison(t *testing.T) {
	t.Helper()
	harness.LeaveRow(t, tr.name+": size of the patch set", float64(tr.set.size())/1e6, "MB", "")
	name := tr.name + ": time with whole files against curl"
	whole, curl := tr.costs[byWholeFiles].seconds, tr.costs[byCurl].seconds
	if tr.link.down > 0 { // a few seconds can cost a whole period
		harness.LeaveRow(t, name, whole-curl, "s more", tr.timeGoal)
	} else {
		harness.LeaveRow(t, name, whole/curl, "times", tr.timeGoal)
	}
	harness.LeaveRow(t, tr.name+": error of the bill", slices.Max(tr.usageErrors[:]), "%", "≤ 5")
}
