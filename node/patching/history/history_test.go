package history

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/patching/inventory"
	"redflag/node/replica/replicatest"
	"redflag/node/web"
)

// read returns the history of a1, with one line for each entry, and the warnings.
func read(t *testing.T, h *History, query string) (lines []string, warnings string) {
	t.Helper()
	route := h.Routes()[0]
	c := replicatest.Serve(t, map[string]web.Handler{route.Pattern: route.Handler})
	c.OnWarning = func(text string) { warnings += text }
	var all []api.MachineChange
	require.NoError(t, c.Do(t.Context(), http.MethodGet, "/v1/agents/a1/history"+query, nil, &all))
	require.NotNil(t, all)
	for _, e := range all {
		require.Equal(t, e.Command == "", !e.Since.IsZero())
		words := []string{strings.Join(strings.Fields(fmt.Sprint(e.Kind, " ", e.Version, " ", e.State)), " ") + ":"}
		for _, p := range e.Packages {
			words = append(words, p.Name, p.From+">"+p.To)
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return lines, warnings
}

func TestOnlyCommandsThatChangeAreListed(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Scan("a1", api.Inventory{})
	for _, id := range []string{"done", "waits"} {
		r.Must(state.TypeCreateRollout, state.CreateRollout{ID: id, Kind: api.KindReboot, Selector: api.Selector{All: true}})
	}
	r.Must(state.TypeLease, state.Lease{AgentID: "a1", CommandIDs: []string{"done:a1"}, NodeID: r.ID, Duration: time.Minute})
	r.Must(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: "a1", Reports: []api.Report{{ID: "1", CommandID: "done:a1", State: api.StateSucceeded}}}}})
	r.Must(state.TypeCancelRollout, state.CancelRollout{ID: "waits"})
	lines, warnings := read(t, &History{
		Replica: r.Replica, Changes: inventory.New(r.Replica, r.Observed(), nil).Changes, Current: func() bool { return true },
		Commands: func(_ context.Context, filter api.CommandList, f func(*api.Command)) error {
			for _, c := range r.State().Commands(filter, "", web.MaxPage) {
				f(&c)
			}
			return errors.New("the archive is damaged")
		},
	}, "")
	require.Equal(t, []string{"reboot succeeded:"}, lines)
	require.Contains(t, warnings, "has not reported its packages")
	require.Contains(t, warnings, "the archive is damaged")
}

func TestWhoHasChangedAPackage(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Enrol("a1")
	start := time.Now().AddDate(0, 0, -7)
	minute := func(n int) time.Time { return start.Add(time.Duration(n) * time.Minute) }
	// A command runs for ten minutes.
	command := func(at int, kind api.Kind, artifact, version string, s api.State, result *api.PatchResult) api.Command {
		return api.Command{
			ID: fmt.Sprintf("r%d:a1", at), Kind: kind, Artifact: artifact, Version: version, State: s,
			LeasedAt: minute(at), StartedAt: minute(at), EndedAt: minute(at + 10), Log: &api.ExecutionLog{Patches: result},
		}
	}
	patch := func(s api.State, result *api.PatchResult) api.Command {
		return command(0, api.KindInstall, "patches", "10", s, result)
	}
	// A package is written as "KIND NAME FROM>TO".
	list := func(since, at int, packages ...string) inventory.Change {
		c := inventory.Change{Since: minute(since), At: minute(at)}
		for _, text := range packages {
			f := strings.Fields(text)
			from, to, _ := strings.Cut(f[2], ">")
			c.Packages = append(c.Packages, inventory.Changed{Kind: api.PackageKind(f[0]), ChangedPackage: api.ChangedPackage{Name: f[1], From: from, To: to}})
		}
		return c
	}
	for name, tc := range map[string]struct {
		commands []api.Command
		lists    []inventory.Change
		query    string
		want     []string
		warning  string
	}{
		"a list spans a command and an administrator": {
			commands: []api.Command{patch(api.StateSucceeded, &api.PatchResult{Installed: 1, Unused: []api.PackageChange{{Name: "old"}}})},
			lists:    []inventory.Change{list(-60, 11, "deb curl 1>3", "deb ed 1>", "deb old 1>", "payload patches >10", "deb ssl 1>2", "deb vim 1>2")},
			want:     []string{": curl 1>3 ed 1> vim 1>2", "install 10 succeeded: old 1> ssl 1>2"},
		},
		"the machine was offline": {
			commands: []api.Command{patch(api.StateSucceeded, nil)},
			lists:    []inventory.Change{list(-60, 600, "payload patches >10", "deb ssl 1>2")},
			want:     []string{"install 10 succeeded: ssl 1>2"},
		},
		"the set's versions come before and long after a failure": {
			commands: []api.Command{patch(api.StateFailed, nil)},
			lists:    []inventory.Change{list(-60, -1, "deb curl 1>2"), list(-1, 600, "deb ssl 1>2")},
			want:     []string{": ssl 1>2", "install 10 failed:", ": curl 1>2"},
		},
		"a package that was kept back": {
			commands: []api.Command{patch(api.StateKeptBack, &api.PatchResult{Installed: 1, Kept: []api.KeptPackage{{Name: "curl"}}})},
			lists:    []inventory.Change{list(-60, 11, "deb curl 1>2", "deb ssl 1>2")},
			want:     []string{": curl 1>2", "install 10 kept_back: ssl 1>2"},
		},
		"something else was faster": {
			commands: []api.Command{patch(api.StateSucceeded, &api.PatchResult{})},
			lists:    []inventory.Change{list(-60, 5, "deb ssl 1>2")},
			want:     []string{"install 10 succeeded:", ": ssl 1>2"},
		},
		"a failure takes a package back": {
			commands: []api.Command{patch(api.StateFailed, nil)},
			lists:    []inventory.Change{list(-60, 5, "deb curl 1>2", "deb ssl 1>2"), list(5, 11, "deb curl 2>1")},
			want:     []string{"install 10 failed: ssl 1>2"},
		},
		"a rollback": {
			commands: []api.Command{patch(api.StateSucceeded, nil), command(60, api.KindRollback, "patches", "", api.StateSucceeded, nil)},
			lists: []inventory.Change{
				list(-60, 11, "payload patches >10", "deb ssl 1>2"),
				list(11, 65, "deb curl 2>3", "deb ssl 2>1"), list(65, 71, "payload patches 10>0.0.0-machine.before.10"),
			},
			query: "?limit=2",
			want:  []string{"rollback the state before 10 succeeded: ssl 2>1", ": curl 2>3"},
		},
		"an image shows with the next scan": {
			commands: []api.Command{command(0, api.KindInstall, "shop", "2", api.StateSucceeded, nil)},
			lists:    []inventory.Change{list(-60, 11, "payload shop 1>2"), list(11, 600, "image db >sha256:d", "image web sha256:a>sha256:b")},
			want:     []string{": db >sha256:d", "install 2 succeeded: shop 1>2 web sha256:a>sha256:b"},
		},
		"the set cannot be read": {
			commands: []api.Command{command(0, api.KindInstall, "patches", "9", api.StateSucceeded, nil)},
			lists:    []inventory.Change{list(-60, 11, "deb ssl 1>2")},
			want:     []string{": ssl 1>2", "install 9 succeeded:"}, warning: "cannot read the patch set 9",
		},
		"the command is lost": {
			lists: []inventory.Change{list(-60, 11, "payload patches >10", "deb ssl 1>2")},
			want:  []string{": ssl 1>2"}, warning: "no node has the command",
		},
		"older than history.age": {
			commands: []api.Command{command(-200_000, api.KindReboot, "", "", api.StateSucceeded, nil)},
			lists:    []inventory.Change{list(-200_060, -200_000, "payload shop 1>2")},
		},
	} {
		lines, warnings := read(t, &History{
			Replica: r.Replica, Current: func() bool { return true },
			Changes: func(context.Context, string) ([]inventory.Change, bool, error) { return tc.lists, true, nil },
			Commands: func(_ context.Context, _ api.CommandList, f func(*api.Command)) error {
				for i := range tc.commands {
					f(&tc.commands[i])
				}
				return nil
			},
			PatchSet: func(version string) (*api.PatchSet, error) {
				if version != "10" {
					return nil, errors.New("withdrawn")
				}
				return &api.PatchSet{Packages: []api.PatchPackage{{Name: "ssl", Version: "2"}, {Name: "curl", Version: "2"}}}, nil
			},
			Signed: func() []api.TargetCustom {
				return []api.TargetCustom{{Name: "shop", Version: "2", Install: &api.Install{Images: []string{"example.org/web@sha256:b"}}}}
			},
		}, tc.query)
		require.Equal(t, tc.want, lines, name)
		require.Contains(t, warnings, tc.warning, name)
		require.Equal(t, tc.warning == "", warnings == "", "%s: %s", name, warnings)
	}
}
