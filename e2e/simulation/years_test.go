package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/testing/tier"
)

// years is a fleet with a daily and a monthly policy, whose people only renew keys and do what critical events tell them.
// Between two patch days everything is off, because idle days take most of the time of a simulation.
type years struct {
	*story
	month   int
	version int               // of the last update
	fixes   map[string]string // by package: the newest good version
	away    []string          // the machines that stay off
}

const (
	canary = "lab-1"
	spare  = "store-1"
	// rare is a package that the canary lacks.
	rare = "cups"
)

// twenty returns the packages that all machines get from the monthly policy.
func twenty() (all []string) {
	for i := range 20 {
		all = append(all, fmt.Sprintf("lib%02d", i))
	}
	return all
}

func TestFiveMonths(t *testing.T) {
	tier.CI(t, "simulates five patch days")
	playMonths(t, (*years).usual, (*years).rarePackage, (*years).oneBadOfTwenty, (*years).correction, (*years).spareReturns)
}

func TestThreeYears(t *testing.T) {
	tier.Release(t, "simulates 36 patch days")
	year := []func(*years){
		(*years).usual, (*years).rarePackage, (*years).oneBadOfTwenty, (*years).correction, (*years).quiet, (*years).usual,
		(*years).correction, (*years).usual, (*years).newMachine, (*years).quiet, (*years).usual, (*years).spareReturns,
	}
	months := slices.Repeat(year, 3)
	months[17] = (*years).absentCanary
	playMonths(t, months...)
}

func playMonths(t *testing.T, months ...func(*years)) {
	t.Helper()
	simtest.RunFleet(t, func(f *simtest.Fleet) {
		f.PackageNames = append(twenty(), "openssl", rare)
		y := &years{story: newStory(f), version: 1, fixes: map[string]string{}, away: []string{spare}}
		const plan = ` "window=daily 03:00-08:00" soak=30m per-site=1 withdraw-after=180d`
		y.playAll(
			"timer",
			"redflag settings set poll.idle=10m",
			"machines "+canary+" ring=canary",
			"machines shop-1 shop-2 depot-1 "+spare,
			"remove "+rare+" "+canary,
			`policy daily "when=daily 02:00-03:00" only=openssl wave=1`+plan,
			`policy monthly "when=first monday 02:00-03:00" wave=label:ring=canary`+plan,
			"wait 30m",
		)
		for i, play := range months {
			y.month = i
			y.skipTo(firstMonday(i))
			play(y)
			y.requireRules()
		}
	})
}

func firstMonday(month int) time.Time {
	day := simtest.Start.AddDate(0, month, 0)
	for day.Weekday() != time.Monday {
		day = day.Add(simtest.Day)
	}
	return day
}

// skipTo switches everything off until shortly before the policies' dates on a day.
func (y *years) skipTo(day time.Time) {
	for _, m := range y.Machines {
		m.Off()
	}
	y.switchNode(false)
	time.Sleep(time.Until(day.Add(time.Hour)))
	y.switchNode(true)
	y.renew()
	for _, m := range y.Machines {
		if !slices.Contains(y.away, m.Name) {
			m.On()
		}
	}
	time.Sleep(5 * time.Minute)
	y.playAll("at 01:55")
}

// renew is the yearly renewal.
func (y *years) renew() {
	if y.month%12 == 11 {
		y.timer.person("keys", "renew", "--yes")
	}
}

// update lets the source offer a new version of packages, and returns it.
func (y *years) update(traits string, packages ...string) string {
	y.version++
	for _, name := range packages {
		y.playAll(fmt.Sprintf("offer %s=%d %s", name, y.version, traits))
	}
	return fmt.Sprint(y.version)
}

// fix is a good update that needs a restart.
func (y *years) fix(packages ...string) {
	version := y.update("reboot=yes", packages...)
	for _, name := range packages {
		y.fixes[name] = version
	}
}

// missing lists the fixes that machines lack although they are on.
func (y *years) missing() (all []string) {
	for _, m := range y.Machines {
		has := m.Record().Packages
		for _, name := range slices.Sorted(maps.Keys(y.fixes)) {
			if has[name] != "" && simtest.Older(has[name], y.fixes[name]) && !slices.Contains(y.away, m.Name) {
				all = append(all, m.Name+" lacks "+name)
			}
		}
	}
	return all
}

// within lets time pass until done returns true, at most until so many daily windows have closed.
func (y *years) within(windows int, what string, done func() bool) {
	y.T.Helper()
	const closes = 8 * time.Hour
	end := time.Now().Add(-closes).Truncate(simtest.Day).AddDate(0, 0, windows).Add(closes)
	for !done() {
		if time.Now().After(end) {
			y.T.Fatalf("month %d: still waiting for %s after %d windows: %v\n%s", y.month+1, what, windows, y.missing(), y.account())
		}
		y.pass(20 * time.Minute)
	}
}

// requireFixes requires that all fixes arrive, with one window for each wave or drawing, and leave healthy machines.
func (y *years) requireFixes(windows int) {
	y.T.Helper()
	y.within(windows, "the fixes", func() bool { return len(y.missing()) == 0 })
	y.pass(time.Hour) // for the last soak
	for _, m := range y.Machines {
		require.False(y.T, m.Record().Unhealthy(), m.Name)
	}
}

// requireRules requires the rules of all scenarios, and that each wait can end.
func (y *years) requireRules() {
	y.T.Helper()
	j := y.newJudge()
	j.checkCycles()
	j.checkEvents()
	if breaches := j.check(); len(breaches) > 0 {
		y.T.Fatalf("month %d: %v\n%s", y.month+1, breaches, y.account())
	}
}

// awaitAdvice waits for a critical event that has opened today, and returns its advice.
func (y *years) awaitAdvice(kind api.EventKind) (advice string) {
	y.T.Helper()
	today := time.Now().Truncate(simtest.Day)
	y.within(2, string(kind), func() bool {
		for _, e := range y.openEvents() {
			if e.Kind == kind && e.Severity == api.SeverityCritical && e.OpenedAt.After(today) {
				advice = e.Advice
			}
		}
		return advice != ""
	})
	return advice
}

func (y *years) quiet() {
	before := y.lastChange()
	y.playAll("at 03:30")
	require.Equal(y.T, before, y.lastChange())
}

func (y *years) usual() {
	y.fix("openssl", twenty()[y.month%20])
	y.requireFixes(2)
}

func (y *years) rarePackage() {
	y.fix(rare)
	y.requireFixes(3)
}

// absentCanary needs three more days, after which a stand-in goes first.
func (y *years) absentCanary() {
	y.away = []string{spare, canary}
	y.playAll("off " + canary)
	y.fix(twenty()[0])
	y.requireFixes(3 + 3)
	y.away = []string{spare}
}

// oneBadOfTwenty breaks only the canary. Once a person has rolled it back and named the package, nineteen arrive.
func (y *years) oneBadOfTwenty() {
	bad := simtest.Package{Name: twenty()[y.month%20]}
	bad.Version = y.update("crashes", bad.Name)
	y.fix(slices.DeleteFunc(twenty(), func(name string) bool { return name == bad.Name })...)
	rollback := remedy.FindString(y.awaitAdvice(api.EventRolloutHalted))
	require.Contains(y.T, rollback, "rollback")
	y.requireRules()

	require.NotContains(y.T, y.follow(rollback), simtest.FailureMark)
	y.within(1, "the rollback", func() bool { return !y.Machine(canary).Record().Unhealthy() })
	require.Contains(y.T, y.awaitAdvice(api.EventUpdatesBlocked), "redflag patches exclude PACKAGE=VERSION")
	y.playAll("redflag patches exclude " + bad.Name + "=" + fmt.Sprint(bad.Version) + " --to all --reason crashes")
	y.requireFixes(3)
	for _, c := range y.newJudge().installs(bad, time.Now()) {
		require.Equal(y.T, canary, c.on.Name, "no second machine fails")
	}
	y.requireRules()
	y.fix(bad.Name) // for the next patch day
}

// correction breaks one till, a different one each time. The next day's version repairs it before a person acts.
func (y *years) correction() {
	y.playAll("at 03:10")
	y.requireFixes(2)
	y.skipTo(time.Now().Truncate(simtest.Day).Add(simtest.Day))
	y.update(fmt.Sprint("crashes on=shop-", 1+y.month%2), "openssl")
	rollback := remedy.FindString(y.awaitAdvice(api.EventRolloutHalted))
	y.pass(time.Hour)
	y.requireRules()
	y.skipTo(time.Now().Truncate(simtest.Day).Add(simtest.Day))
	y.fix("openssl")
	y.requireFixes(2)
	require.NotContains(y.T, y.follow(rollback), simtest.FailureMark)
	y.pass(30 * time.Minute)
	require.Empty(y.T, y.missing(), "a late rollback leaves the correction alone")
}

func (y *years) spareReturns() {
	y.usual()
	y.away = nil
	y.playAll("on " + spare)
	y.requireCatchUp(spare)
	y.away = []string{spare}
}

func (y *years) newMachine() {
	y.usual()
	y.playAll("wipe depot-1")
	y.requireCatchUp("depot-1")
}

// requireCatchUp requires that a late machine gets all fixes in its next whole window, with one restart for each policy.
func (y *years) requireCatchUp(machine string) {
	y.T.Helper()
	before := y.Machine(machine).Record()
	windows := 1
	if time.Now().UTC().Hour() < 8 {
		windows++ // the rest of today's
	}
	y.requireFixes(windows)
	after := y.Machine(machine).Record()
	var sets []string
	for _, c := range after.Changes[len(before.Changes):] {
		sets = append(sets, c.Release.Version)
	}
	for policy := range y.policies {
		require.LessOrEqual(y.T, strings.Count(fmt.Sprint(sets), policy), 1, sets)
	}
	require.Len(y.T, after.Reboots[len(before.Reboots):], len(sets))
}
