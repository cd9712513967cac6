package idle

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/stretchr/testify/require"

	"redflag/agent/fetch"
	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/stick"
)

// writeStick returns a stick for all unfinished rollouts, and the output of the command.
func (v *voyage) writeStick() (dir, output string) {
	v.T.Helper()
	dir = v.T.TempDir()
	_, output, ok := v.Type("stick", dir, "--to", "all")
	require.True(v.T, ok, output)
	return dir, output
}

// importStick gives a stick with one version to a machine, and returns the status of that.
func (v *voyage) importStick(m *simtest.Machine, dir string) string {
	v.T.Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return m.Host.DialContext(ctx, "unix", fetch.Socket(m.Config.DataDir))
	}
	agent := api.MemberClient(&http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}, "http://agent")
	files, _, err := stick.Folder{Dir: dir}.List()
	require.NoError(v.T, err)
	for _, f := range files {
		require.NoError(v.T, agent.Upload(v.T.Context(), fmt.Sprintf("%s/%s?size=%d", local.PathImports, f.SHA256, f.Size), f.Open(), f.Size, nil))
	}
	label := stick.LabelsOf(files)[0]
	var done local.Imported
	carried := local.Carried{Versions: []local.Version{{Artifact: label.Artifact, Version: label.Version}}}
	require.NoError(v.T, agent.Do(v.T.Context(), http.MethodPost, local.PathImports, carried, &done))
	return done.Versions[0].Status
}

func TestStickEndsADownload(t *testing.T) {
	for what, roll := range map[string]func(*voyage) int{"payload": (*voyage).rollPayload, "image": (*voyage).rollImage} {
		t.Run(what, func(t *testing.T) {
			simulateVoyage(t, func(v *voyage) {
				kiosk := v.addKiosk()
				size := roll(v)
				v.carry(size / 10)
				dir, _ := v.writeStick()
				require.NotContains(v.T, v.importStick(kiosk, dir), local.Unasked)
				v.succeeds(5*time.Minute, "kiosk")
				require.Less(v.T, v.line.received.Load(), int64(size/2))
			})
		})
	}
}

func TestStickEndsTheWaitForALink(t *testing.T) {
	simulateVoyage(t, func(v *voyage) {
		kiosk := v.addKiosk()
		v.carry(v.rollPayload() / 2)
		kiosk.Cut(true)
		time.Sleep(time.Hour)
		dir, _ := v.writeStick()
		require.Contains(v.T, []string{"installing", "installed"}, v.importStick(kiosk, dir))
		time.Sleep(5 * time.Minute)
		require.Equal(v.T, "installed", v.importStick(kiosk, dir))
	})
}

// edition returns an image that differs from the last one by a tenth.
func (v *voyage) edition() v1.Image {
	_, _ = rand.Read(v.content[:editionSize/10])
	image, err := mutate.AppendLayers(empty.Image, static.NewLayer(bytes.Clone(v.content), types.DockerUncompressedLayer))
	require.NoError(v.T, err)
	return image
}

func TestStickIsTheBaseOfALaterVersion(t *testing.T) {
	releases := map[string]func(v *voyage, version string){
		"payload": func(v *voyage, version string) {
			v.publishEdition(version)
			v.create(api.KindInstall, "app", version)
		},
		"image": func(v *voyage, _ string) { v.prefetch(v.edition()) },
	}
	for what, release := range releases {
		t.Run(what, func(t *testing.T) {
			simulateVoyage(t, func(v *voyage) {
				v.Set("", api.SettingAgentDeltas, api.DeltasAlways)
				v.add("bridge", "cabin")
				for _, m := range v.Machines {
					m.Cut(true)
				}
				time.Sleep(5 * time.Minute)
				release(v, "1")
				dir, output := v.writeStick()
				require.Contains(v.T, output, "has not reached bridge")
				_, output, ok := v.Type("rollout", "abort", v.rollout)
				require.True(v.T, ok, output)
				release(v, "2")
				copies := v.copies(func() {
					require.Contains(v.T, v.importStick(v.Machine("bridge"), dir), "until the link is back")
					// The simulation has no broadcasts, so cabin finds bridge only once the node lists it.
					v.Machine("bridge").Cut(false)
					time.Sleep(10 * time.Second)
					v.Machine("cabin").Cut(false)
					v.succeeds(20*time.Minute, "bridge", "cabin")
				})
				require.Less(v.T, copies, 0.6)
			})
		})
	}
}
