//go:build unix

package packages

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/host/system"
	"redflag/agent/packages/lists"
	"redflag/api"
)

// fakeLists is a package manager with two sources.
type fakeLists struct {
	Program
	Scanner
	Fetcher

	checked [2]time.Time
	err     error
	none    bool // it names no source
	refresh func() error
}

func (f *fakeLists) manager() *Manager { return &Manager{Program: f, Scanner: f, Fetcher: f} }

func (*fakeLists) Present() bool { return true }

func (f *fakeLists) Refresh(context.Context, string, string) error { return f.refresh() }

func (f *fakeLists) Lists(context.Context) ([]lists.Source, error) {
	if f.err != nil || f.none {
		return nil, f.err
	}
	return []lists.Source{
		{Name: "main", URLs: []string{"http://deb.example.org/main"}, Checked: f.checked[0]},
		{Name: "vendor", URLs: []string{"http://deb.example.org/vendor"}, Checked: f.checked[1]},
	}, nil
}

// oneDay is what happens on one day.
type oneDay struct {
	down           [2]bool
	fails          bool // the package manager exits with an error
	unreadable     bool // so does the query for the lists afterwards
	empty          bool // that query names no source
	machineUpdates bool // the machine refreshes its own lists
	ordered        bool // an operator orders a scan an hour after the daily one; only that meets the trouble
}

func TestRefreshesOnAMeteredLink(t *testing.T) {
	const day, metered = 24 * time.Hour, 6 * 24 * time.Hour
	for name, c := range map[string]struct {
		on   func(day int) oneDay
		want []int // days with a scheduled refresh
	}{
		"all sources answer":           {func(int) oneDay { return oneDay{} }, []int{0, 6, 12, 18, 24}},
		"a source is down for a day":   {func(d int) oneDay { return oneDay{down: [2]bool{d == 6}} }, []int{0, 6, 7, 13, 19, 25}},
		"a source is dead":             {func(int) oneDay { return oneDay{down: [2]bool{true}, fails: true} }, []int{0, 1, 2, 4, 8, 14, 20}},
		"an error, but all answer":     {func(int) oneDay { return oneDay{fails: true} }, []int{0, 6, 12, 18, 24}},
		"the lists cannot be read":     {func(d int) oneDay { return oneDay{unreadable: d == 6} }, []int{0, 6, 7, 13, 19, 25}},
		"the lists name no source":     {func(d int) oneDay { return oneDay{empty: d == 6} }, []int{0, 6, 7, 13, 19, 25}},
		"a failure follows a success":  {func(d int) oneDay { return oneDay{ordered: d == 6, down: [2]bool{d == 6}} }, []int{0, 6, 7, 13, 19, 25}},
		"one is dead, the other fails": {func(d int) oneDay { return oneDay{down: [2]bool{true, d == 14}} }, []int{0, 1, 2, 4, 8, 14, 15, 21}},
		"the machine has refreshed between two failures": {
			func(d int) oneDay { return oneDay{down: [2]bool{d <= 10}, machineUpdates: d == 3} }, []int{0, 1, 2, 10, 11, 17, 23},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				origins, err := api.ParseOrigins("deb.example.org")
				require.NoError(t, err)
				theirs, ours := &fakeLists{}, &fakeLists{}
				m := With(&system.System{Root: t.TempDir()}, theirs.manager())
				require.NoError(t, os.Mkdir(m.Path("usr"), 0o755))
				m.KeepListsIn(m.Path("lists"))
				m.own = With(m.System, ours.manager())
				refresh := func(today oneDay, pause time.Duration) (fetched bool) {
					ours.refresh = func() error {
						fetched, ours.err, ours.none = true, nil, today.empty
						for i, down := range today.down {
							if !down {
								ours.checked[i] = time.Now()
							}
						}
						if today.unreadable {
							ours.err = errors.New("unreadable")
						}
						if today.fails {
							return errors.New("exit status 100")
						}
						return nil
					}
					err := m.Refresh(t.Context(), Refresh{Origins: origins, Pause: pause})
					require.Equal(t, fetched && today.fails, err != nil, "%v", err)
					return fetched
				}
				var got []int
				for d := range 26 {
					today := c.on(d)
					daily := today
					if today.ordered {
						daily = oneDay{}
					}
					if today.machineUpdates {
						theirs.checked = [2]time.Time{time.Now(), time.Now()}
					}
					if refresh(daily, metered) {
						got = append(got, d)
					}
					time.Sleep(time.Hour)
					if today.ordered {
						require.True(t, refresh(today, 0))
					}
					time.Sleep(day - time.Hour)
				}
				require.Equal(t, c.want, got)
			})
		})
	}
}

func TestHeldListsAreNamedUntilTheyArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine, own := &fakeLists{checked: [2]time.Time{time.Now(), time.Now()}}, &fakeLists{}
		m := With(&system.System{Root: t.TempDir()}, machine.manager())
		require.NoError(t, os.Mkdir(m.Path("usr"), 0o755))
		m.KeepListsIn(t.TempDir())
		m.own = With(m.own.System, own.manager())
		origins, err := api.ParseOrigins("deb.example.org")
		require.NoError(t, err)
		refresh := func(after time.Duration, result func() error) api.Caveat {
			time.Sleep(after)
			own.refresh = result
			_ = m.Refresh(t.Context(), Refresh{Origins: origins, Eager: true})
			sources, _ := m.withNewerLists(t.Context(), machine.manager()).Lists(t.Context())
			return m.blind(sources, time.Now())
		}
		dead := errors.New("E: Failed to fetch http://deb.example.org/vendor/InRelease  404")
		held := errors.New("E: Failed to fetch http://deb.example.org/main/Packages  held back by RedFlag: the allowance has no room: it continues")

		require.Equal(t, api.Caveat{Cause: api.CaveatHeldLists, Reason: "the allowance has no room; not refreshed: main"},
			refresh(time.Hour, func() error { return errors.Join(held, dead) }))
		require.Equal(t, api.CaveatHeldLists, refresh(time.Hour, func() error { return dead }).Cause, "the lists are still known to be outdated")
		require.Zero(t, refresh(time.Hour, func() error { own.checked = [2]time.Time{time.Now(), machine.checked[1]}; return dead }))
	})
}
