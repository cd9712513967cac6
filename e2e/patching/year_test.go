//go:build linux

package patching

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/testing/tier"
)

// TestFourteenPatchDays sets up the timer and the notifier's credential as the tutorial does. Afterwards a person types
// one command, when an event asks for it. Everything is off between two patch days.
func TestFourteenPatchDays(t *testing.T) {
	tier.Release(t, "runs fourteen rollouts with real apt")
	harness.NeedPrivateRoots(t)
	setUp := time.Date(time.Now().Year()+2, time.January, 5, 10, 0, 0, 0, time.UTC)
	f := newDatedFleet(t, setUp)
	timer := f.DelegatePatchSets("patches", "*")
	credential := filepath.Join(timer, "operator.json")
	f.Run("operator", "create", "timer", "--role", "operator", "--ttl", "1y", "--out", credential)
	f.Run("operator", "create", "notify", "--role", "viewer", "--ttl", "1y", "--out", f.Path("notify.json"))
	policy := "when: second tuesday 06:00-09:00 UTC\nsecurity: true\nwave: label:ring=canary\nsoak: 1s\nkeyring: " + f.source.Key + "\n"
	require.NoError(t, os.WriteFile(f.Path("monthly.yaml"), []byte(policy), 0o600))
	asksForRenewal := func() bool {
		return strings.Contains(f.Run("events", "--json", "--credential", f.Path("notify.json")), "with the signing keys: redflag keys renew")
	}

	for month := 1; month <= 14; month++ {
		day := secondTuesday(setUp.Year(), time.Month(month))
		version := fmt.Sprint(month + 1)
		t.Log("patch day", day.Format(time.DateOnly))
		f.skipTo(day, version)
		if month == 12 {
			f.Eventually("an event asks for the renewal", asksForRenewal)
			f.Run("keys", "renew", "--yes")
		}
		f.Run("patches", "run", "-f", f.Path("monthly.yaml"), "--keys", timer, "--credential", credential)
		f.Eventually("the rollout is done", func() bool {
			var r harness.Rollout
			f.RunJSON(&r, "rollout", "show", day.Format(time.DateOnly)+"-monthly")
			return r.State == "done"
		})
		for _, m := range f.machines {
			require.Equal(t, version+" install ok installed", m.Dpkg("web"), m.Agent)
		}
		f.Eventually("no renewal is due", func() bool { return !asksForRenewal() })
	}
}

// secondTuesday returns a time shortly after the policy's window has opened.
func secondTuesday(year int, month time.Month) time.Time {
	day := time.Date(year, month, 8, 6, 10, 0, 0, time.UTC)
	for day.Weekday() != time.Tuesday {
		day = day.AddDate(0, 0, 1)
	}
	return day
}

// datedFleet is a node, a canary, another machine and a source with the package web, on a calendar of their own.
type datedFleet struct {
	*harness.Mesh
	calendar *harness.Calendar
	machines []*harness.PrivateRoot
	source   harness.PatchSource
}

func newDatedFleet(t *testing.T, today time.Time) *datedFleet {
	t.Helper()
	f := &datedFleet{calendar: harness.NewCalendar(t)}
	f.calendar.Jump(today)
	f.Mesh = &harness.Mesh{T: t, Bin: f.calendar.Binary, Dir: t.TempDir()}
	f.Found()
	canary := harness.NewPrivateRootOf(f.Mesh)
	f.Run("agents", "label", canary.Agent, "ring=canary")
	f.machines = []*harness.PrivateRoot{canary, harness.NewPrivateRootOf(f.Mesh)}
	f.source = harness.NewPatchSource(t, canary)
	f.source.Date = today
	f.source.Release("1", harness.Deb{Name: "web"})
	for _, m := range f.machines {
		f.source.Use(m)
		m.Write("/etc/apt/apt.conf.d/99calendar", `Acquire::Check-Date "false";`, 0o644) // apt has the real clock
		m.Write("/etc/apt/apt.conf.d/99no-unattended", `APT::Periodic::Update-Package-Lists "0";`, 0o644)
		m.Must("apt-get -q update && apt-get -qy install web")
	}
	return f
}

// skipTo switches everything off until a day on which the source has a new version.
func (f *datedFleet) skipTo(day time.Time, version string) {
	for _, m := range f.machines {
		m.StopAgent()
	}
	f.First.Stop()
	f.calendar.Jump(day)
	f.source.Date = day
	f.source.Release(version, harness.Deb{Name: "web"})
	f.First.Start()
	f.Retry("the node answers", "nodes")
	for _, m := range f.machines {
		m.StartAgent()
		f.Eventually(m.Agent+" polls", func() bool {
			var agent struct {
				Presence harness.LastPoll `json:"presence"`
			}
			f.RunJSON(&agent, "agents", "show", m.Agent)
			return agent.Presence.At.After(day)
		})
	}
}
