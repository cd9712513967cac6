package idle

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
)

// fileKind is one of the kinds of files that an agent downloads. Each file has editionSize bytes.
type fileKind struct {
	// release publishes a version that differs in part from the last one, and rolls it out to all machines.
	release func(v *voyage, version string)
	// again rolls out a command that needs the file of the last release once more.
	again func(*voyage)
	// impossible says why the table has no tests for a source.
	impossible map[string]string
}

var fileKinds = map[string]fileKind{
	"payload": {
		release: func(v *voyage, version string) {
			v.publishEdition(version)
			v.create(api.KindInstall, "app", version)
		},
		again: func(v *voyage) {
			file := filepath.Join(v.T.TempDir(), "app")
			require.NoError(v.T, os.WriteFile(file, v.content, 0o600))
			_, err := v.Publisher.File(v.T.Context(), file, "copy", "1", nil)
			require.NoError(v.T, err)
			v.create(api.KindInstall, "copy", "1")
		},
		impossible: map[string]string{"origin": "a payload has no origin: operators upload it to the nodes"},
	},
	"package": {
		release: func(v *voyage, _ string) { v.rollPatches(editionSize) },
		again: func(v *voyage) {
			file := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256(v.content)), Size: editionSize, Origins: []string{"http://" + originIP + "/debian/Packages.xz"}}
			set := &simtest.Release{Artifact: api.PatchesArtifact, Version: "2", Packages: []simtest.Package{{Name: "sudo", Version: "2"}}, Lists: []api.Content{file}}
			require.NoError(v.T, v.Publish(set))
			v.create(api.KindInstall, api.PatchesArtifact, "2")
		},
		impossible: map[string]string{"delta": "the rebuild of a package runs dpkg and xz, and a simulation starts no programs: see e2e/packages/deltas_patchset_test.go"},
	},
	"layer": {
		release: func(v *voyage, _ string) { v.prefetch(v.edition()) },
		again:   func(v *voyage) { v.repeat() },
	},
}

// repeat creates the last rollout once more.
func (v *voyage) repeat() {
	var last api.Rollout
	v.Node.Do(http.MethodGet, "/v1/rollouts/"+v.rollout, nil, &last)
	v.create(last.Kind, last.Artifact, last.Version)
}

// source is a place from which the kiosk is expected to get a file.
type source struct {
	// prepare adds the kiosk, and makes this the best source. roll starts the command under test.
	prepare func(*voyage, fileKind) (roll func())
	// least and most bound the share of the file that crosses the link.
	least, most float64
}

var sources = map[string]source{
	"local store": {most: 0.1, prepare: func(v *voyage, kind fileKind) func() {
		v.addKiosk()
		kind.release(v, "1")
		v.succeeds(20*time.Minute, "kiosk")
		return func() { kind.again(v) }
	}},
	"stick": {most: 0.1, prepare: func(v *voyage, kind fileKind) func() {
		kiosk := v.addKiosk()
		return func() {
			kiosk.Cut(true)
			v.line.drop()
			kind.release(v, "1")
			dir := v.T.TempDir()
			_, output, _ := v.Type("stick", dir, "--to", "all") // it warns of a simulated package, which has no file
			require.Contains(v.T, output, "now has")
			v.importStick(kiosk, dir)
			kiosk.Cut(false)
		}
	}},
	"neighbour": {most: 0.1, prepare: func(v *voyage, kind fileKind) func() {
		v.add("till")
		v.addKiosk()
		v.publish("0", 1000) // the simulation has no broadcasts, so the two meet in a swarm
		v.install(api.Selector{All: true}, "0")
		v.agents = []string{"till"}
		kind.release(v, "1")
		v.succeeds(20*time.Minute, "till")
		v.agents = []string{"kiosk"}
		return v.repeat
	}},
	"delta": {least: 0.09, most: 0.55, prepare: func(v *voyage, kind fileKind) func() {
		v.Set("", api.SettingAgentDeltas, api.DeltasAlways)
		v.addKiosk()
		kind.release(v, "1")
		v.succeeds(20*time.Minute, "kiosk")
		return func() { kind.release(v, "2") }
	}},
	"node": {least: 1, most: 1.4, prepare: func(v *voyage, kind fileKind) func() {
		v.addKiosk()
		return func() { kind.release(v, "1") }
	}},
	"origin": {least: 1, most: 1.4, prepare: func(v *voyage, kind fileKind) func() {
		v.Set("", api.SettingMirrorOrigins, "deb.example.org") // the node must not fetch the file
		v.addKiosk().WriteFile("/etc/docker/daemon.json", `{"insecure-registries": ["`+originIP+`"]}`)
		return func() { kind.release(v, "1") }
	}},
}

// firstBytes is more than a poll brings before it has delivered a command.
const firstBytes = 1000

// troubles make a download difficult. Each calls roll, and leaves the command in a state in which it can succeed.
var troubles = map[string]func(v *voyage, from source, roll func()){
	"outage": func(v *voyage, from source, roll func()) {
		kiosk := v.Machine("kiosk")
		kiosk.Host.Delay(100 * time.Millisecond) // even a copy within the site takes time
		roll()
		halfway := v.line.crossed.Load() + max(firstBytes, int64(from.least*editionSize/2))
		for began := time.Now(); v.line.crossed.Load() <= halfway; time.Sleep(50 * time.Millisecond) {
			require.Less(v.T, time.Since(began), 10*time.Minute)
		}
		require.False(v.T, v.command("kiosk").State.Terminal())
		outage(15*time.Minute)(v, kiosk)
	},
	"data cap": func(v *voyage, from source, roll func()) {
		time.Sleep(20 * time.Minute) // the machines report their usage
		var site api.SiteDetail
		v.Node.Do(http.MethodGet, "/v1/sites/shop", nil, &site)
		v.Set("", api.SettingSiteMonthlyLimit, fmt.Sprint(site.Bill.Total+editionSize*9/10))
		time.Sleep(2 * time.Minute)
		before := v.line.crossed.Load()
		roll()
		if from.least < 1 {
			return
		}
		time.Sleep(15 * time.Minute)
		require.Contains(v.T, v.command("kiosk").Waiting, "data cap")
		require.Less(v.T, v.line.crossed.Load()-before, int64(editionSize/10))
		v.Set("", api.SettingSiteMonthlyLimit, "100MB")
	},
	"little memory": func(v *voyage, _ source, roll func()) {
		v.Machine("kiosk").WriteFile("/proc/meminfo", "MemTotal: 524288 kB\nMemAvailable: 40960 kB\n")
		roll()
	},
}

// Each kind of file comes from the cheapest source, and crosses the link once at most, whatever the trouble.
func TestEachFileFromEachSource(t *testing.T) {
	for what, kind := range fileKinds {
		for where, from := range sources {
			for when, trouble := range troubles {
				t.Run(what+"/"+where+"/"+when, func(t *testing.T) {
					if why := kind.impossible[where]; why != "" {
						t.Log(why)
						return
					}
					expected := from
					if what == "layer" && where == "delta" && when == "little memory" { // the machine does not begin a delta that it cannot apply
						expected = sources["node"]
					}
					simulateVoyage(t, func(v *voyage) {
						roll := from.prepare(v, kind)
						var before int64
						trouble(v, from, func() {
							before = v.line.crossed.Load()
							roll()
						})
						v.succeeds(30*time.Minute, "kiosk")
						share := float64(v.line.crossed.Load()-before) / editionSize
						v.T.Logf("%.2f of the file has crossed the link; %+v", share, v.command("kiosk").Transfer)
						if (where == "stick" || where == "neighbour") && when != "outage" { // bytes that arrive between two attempts count for no command
							require.GreaterOrEqual(v.T, v.command("kiosk").Transfer.FromPeers, int64(editionSize))
						}
						require.GreaterOrEqual(v.T, share, expected.least)
						require.Less(v.T, share, expected.most)
						require.Equal(v.T, where == "origin", v.origin.toMachines.Load() > editionSize/2)
					})
				})
			}
		}
	}
}
