package inventory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/observed"
	"redflag/node/replica/replicatest"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	r.Enrol("a1")
	r.Must(state.TypeEditSettings, state.EditSettings{Values: map[api.SettingKey]string{api.SettingHistoryAge: "4800h"}})
	inv := New(r.Replica, r.Observed(), func(int64) bool { return false })
	report := func(lines ...string) {
		_, err := inv.receive(t.Context(), "a1", api.PackageLines(lines).Report(nil))
		require.NoError(t, err)
	}
	changes := func() (all []string) {
		found, reported, err := inv.Changes(t.Context(), "a1")
		require.NoError(t, err)
		require.True(t, reported)
		for _, c := range found {
			var text strings.Builder
			for _, p := range c.Packages {
				fmt.Fprintf(&text, "%s %s>%s;", p.Name, p.From, p.To)
			}
			if c.Incomplete {
				text.WriteString("?")
			}
			all = append(all, text.String())
		}
		return all
	}
	report("ed 1 amd64  deb", "vim 1 amd64  deb")
	require.Empty(t, changes(), "the first list")
	inv = inv.restart(t) // with a second dictionary
	report("jq 1 amd64  deb", "vim 2 amd64  deb", "vim=2 2  vim source")
	report("jq 1 amd64  deb", "nginx sha256:a   image", "vim 2 amd64  deb")
	report("jq 1 amd64  deb", "nginx sha256:b   image", "vim 2 amd64  deb")
	want := []string{"ed 1>;jq >1;vim 1>2;", "", "nginx sha256:a>sha256:b;"}
	require.Equal(t, want, changes(), "the images of the first scan are no change")

	require.NoError(t, inv.Expire(t.Context(), time.Now().AddDate(0, 0, 190)))
	require.Len(t, inv.dictionaries, 1, "the first dictionary is only on disk")
	require.Equal(t, want, changes())

	l, _ := inv.listOf("a1")
	unrecorded := list{Dictionary: l.Dictionary, Packages: newNumbers([]int{0}), Digest: api.PackageLines{"jq 1 amd64  deb"}.Digest()}
	require.NoError(t, inv.store.Put(t.Context(), observed.Entry{Key: keyList + "a1", Value: unrecorded}))
	require.Equal(t, "?", changes()[3], "a node of an earlier version has taken a list")
	report("jq 2 amd64  deb")
	require.Equal(t, "jq 1>2;?", changes()[3])

	require.NoError(t, inv.Expire(t.Context(), time.Now().AddDate(0, 0, 201)))
	require.Empty(t, changes())
	require.Len(t, inv.restart(t).dictionaries, 1)
}

func TestChangesAreSmall(t *testing.T) {
	t.Parallel()
	r := replicatest.New(t)
	inv := New(r.Replica, r.Observed(), func(int64) bool { return false })
	packages := make([]api.Package, 600)
	for i := range packages {
		packages[i] = api.Package{Kind: api.PackageDeb, Name: fmt.Sprintf("lib%03d", i), Version: "1.0-1", Arch: "amd64"}
	}
	for round, upgrades := range []int{0, 1, 50} {
		for i := range upgrades {
			packages[i*12].Version = fmt.Sprintf("1.%d-1", round)
		}
		_, err := inv.receive(t.Context(), "kiosk-12345", api.NewPackageLines(packages).Report(nil))
		require.NoError(t, err)
	}
	var sizes []int
	require.NoError(t, inv.store.Each(t.Context(), keyChange, func(r observed.Record) { sizes = append(sizes, len(r.Key)+len(r.Value)) }))
	t.Log("bytes for 1 and 50 upgrades:", sizes)
	require.Less(t, sizes[0], 80)
	require.Less(t, sizes[1], 140)
}
