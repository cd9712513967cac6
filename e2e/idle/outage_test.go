package idle

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	server "github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/simtest"
	"redflag/internal/net/sockets"
	"redflag/internal/testing/tier"
)

const (
	originIP = "127.72.9.3"
	// machinesNet is how the addresses of all simulated machines begin.
	machinesNet = "127.72.1."
	// smallSize is that of a file which is in no swarm.
	smallSize = 900_000
)

// origin serves packages and images, and counts what it sends to others than the node.
type origin struct {
	*http.ServeMux
	node       string
	toMachines atomic.Int64
}

func (o *origin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close")
	if !strings.HasPrefix(r.RemoteAddr, o.node+":") {
		w = countingWriter{w, &o.toMachines}
	}
	o.ServeMux.ServeHTTP(w, r)
}

// withOpenRanges lets the library's registry answer requests for the rest of a file, as real registries do.
func withOpenRanges(registry http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.Header.Get("Range"), "-") {
			registry.ServeHTTP(w, r)
			return
		}
		whole := httptest.NewRecorder()
		registry.ServeHTTP(whole, httptest.NewRequest(r.Method, r.URL.Path, nil))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(whole.Body.Bytes()))
	}
}

type countingWriter struct {
	http.ResponseWriter
	sum *atomic.Int64
}

func (c countingWriter) Write(b []byte) (int, error) {
	c.sum.Add(int64(len(b)))
	return c.ResponseWriter.Write(b)
}

// voyage is a site with a thin link.
type voyage struct {
	*shop
	origin  *origin
	line    *line    // of the kiosk
	rollout string   // the ID of the latest one
	agents  []string // that get the next rollouts; nil for all
}

// line can lose the bytes that are on their way. The simulated network takes a whole file from its sender at once, and
// would deliver it despite an outage.
type line struct {
	sockets.Network
	received atomic.Int64 // bytes
	crossed  atomic.Int64 // those of the bytes that are not from a neighbour
	drops    atomic.Int32
}

func (l *line) drop() { l.drops.Add(1) }

func (l *line) Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	conn, err := l.Network.Dial(ctx, d, network, addr)
	if err != nil || network == "unix" {
		return conn, err
	}
	return droppable{conn, l, l.drops.Load()}, nil
}

type droppable struct {
	net.Conn
	line  *line
	drops int32
}

func (c droppable) Read(p []byte) (int, error) {
	if c.line.drops.Load() != c.drops {
		return 0, io.ErrUnexpectedEOF
	}
	n, err := c.Conn.Read(p)
	c.line.received.Add(int64(n))
	if !strings.HasPrefix(c.RemoteAddr().String(), machinesNet) {
		c.line.crossed.Add(int64(n))
	}
	return n, err
}

func (v *voyage) addKiosk() *simtest.Machine {
	m := v.NewMachine("kiosk", "shop")
	v.line = &line{Network: m.Host}
	m.Config.Sockets = v.line
	m.SetUp(nil)
	return m
}

func simulateVoyage(t *testing.T, f func(*voyage)) {
	t.Helper()
	tier.CI(t, "simulates downloads over a thin link")
	if tier.Race {
		tier.Release(t, "simulates hours with the race detector")
	}
	t.Cleanup(simtest.Quickly())
	simulateShop(t, func(s *shop) {
		node, err := url.Parse(s.Node.Operator.Servers[0])
		require.NoError(s.T, err)
		v := &voyage{shop: s, origin: &origin{ServeMux: http.NewServeMux(), node: node.Hostname()}}
		v.origin.Handle("/v2/", withOpenRanges(server.New(server.Logger(log.New(io.Discard, "", 0)))))
		ln, err := s.Net.Host(originIP).Listen(s.T.Context(), &net.ListenConfig{}, "tcp", originIP+":80")
		require.NoError(s.T, err)
		srv := &http.Server{Handler: v.origin}
		go srv.Serve(ln)
		s.T.Cleanup(func() { _ = srv.Close() })
		s.Set("", api.SettingMirrorOrigins, "http://"+originIP)
		s.Set("", api.SettingSiteDownload, "256kbit")
		f(v)
	})
}

func (v *voyage) create(kind api.Kind, artifact, version string) {
	v.rollout += "r"
	v.Node.Do(http.MethodPost, "/v1/rollouts", api.CreateRolloutRequest{
		ID: v.rollout, Kind: kind, Artifact: artifact, Version: version, Selector: api.Selector{All: v.agents == nil, Agents: v.agents},
		Plan: api.Plan{Retries: api.RetryPolicy{api.ErrorNetwork: {Tries: 1}}},
	}, nil)
}

// rollPatches rolls out a patch set that needs one file, and returns its size.
func (v *voyage) rollPatches(size int) int {
	file := v.content[:size]
	v.origin.HandleFunc("/debian/", func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(file))
	})
	list := api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256(file)), Size: int64(size), Origins: []string{"http://" + originIP + "/debian/Packages.xz"}}
	require.NoError(v.T, v.Publish(&simtest.Release{Artifact: api.PatchesArtifact, Version: "1", Packages: []simtest.Package{{Name: "curl", Version: "2"}}, Lists: []api.Content{list}}))
	v.create(api.KindInstall, api.PatchesArtifact, "1")
	return size
}

func (v *voyage) rollImage() int {
	image, err := random.Image(editionSize, 1)
	require.NoError(v.T, err)
	v.prefetch(image)
	return editionSize
}

func (v *voyage) prefetch(image v1.Image) {
	tag, err := name.NewTag(originIP+"/app:1", name.Insecure)
	require.NoError(v.T, err)
	require.NoError(v.T, remote.Write(tag, image, remote.WithTransport(&http.Transport{DialContext: v.Node.Host.DialContext})))
	digest, err := image.Digest()
	require.NoError(v.T, err)
	v.create(api.KindPrefetchImage, originIP+"/app", digest.String())
}

func (v *voyage) rollPayload() int {
	v.publishEdition("2")
	v.create(api.KindInstall, "app", "2")
	return editionSize
}

func (v *voyage) rollDelta() int {
	v.publishEdition("1")
	within(v.T, time.Hour, "the base is installed", v.roll(api.Selector{All: true}, "1", api.Plan{}))
	return v.rollPayload() / 4
}

func (v *voyage) command(agent string) (c api.Command) {
	v.Node.Do(http.MethodGet, "/v1/commands/"+v.rollout+":"+agent, nil, &c)
	return c
}

// succeeds waits for the commands of agents, which have only one try.
func (v *voyage) succeeds(limit time.Duration, agents ...string) {
	v.T.Helper()
	for _, agent := range agents {
		within(v.T, limit, "the command finishes", func() bool { return v.command(agent).State.Terminal() })
		require.Equal(v.T, api.StateSucceeded, v.command(agent).State, v.command(agent).Failure)
	}
}

// carry returns when the kiosk has received more bytes.
func (v *voyage) carry(more int) {
	v.T.Helper()
	until := v.line.received.Load() + int64(more)
	for began := time.Now(); v.line.received.Load() < until; time.Sleep(200 * time.Millisecond) {
		require.Less(v.T, time.Since(began), time.Hour)
	}
}

// continues checks that a download which is nearly complete fetches only the rest after an interruption.
func continues(t *testing.T, roll func(*voyage) int, interrupt func(*voyage, *simtest.Machine)) {
	t.Helper()
	simulateVoyage(t, func(v *voyage) {
		kiosk := v.addKiosk()
		size := roll(v)
		v.carry(size * 9 / 10)
		require.False(v.T, v.command("kiosk").State.Terminal())
		before := v.line.received.Load()
		interrupt(v, kiosk)
		v.succeeds(20*time.Minute, "kiosk")
		v.T.Logf("%d more bytes for a file of %d", v.line.received.Load()-before, size)
		require.Less(v.T, v.line.received.Load()-before, int64(size*2/3))
		require.Less(v.T, v.origin.toMachines.Load(), int64(100))
	})
}

// outage returns an interruption of the link.
func outage(d time.Duration) func(*voyage, *simtest.Machine) {
	return func(v *voyage, m *simtest.Machine) {
		m.Cut(true)
		v.line.drop()
		time.Sleep(d)
		if d >= time.Hour {
			require.Contains(v.T, v.command("kiosk").Waiting, "offline")
		}
		m.Cut(false)
	}
}

// The outage is longer than the timeout of the command.
func TestDownloadContinuesAfterADay(t *testing.T) {
	continues(t, func(v *voyage) int { return v.rollPatches(editionSize) }, outage(day+time.Hour))
}

func TestDownloadContinues(t *testing.T) {
	downloads := map[string]func(*voyage) int{
		"payload":       (*voyage).rollPayload,
		"delta":         (*voyage).rollDelta,
		"image":         (*voyage).rollImage,
		"large package": func(v *voyage) int { return v.rollPatches(editionSize) },
		"small package": func(v *voyage) int { return v.rollPatches(smallSize) },
	}
	interruptions := map[string]func(*voyage, *simtest.Machine){
		"after a dropout": outage(2 * time.Minute),
		"after an hour":   outage(time.Hour),
		"after a restart of agent and node": func(v *voyage, m *simtest.Machine) {
			v.Node.Stop()
			m.Off()
			m.On()
			time.Sleep(10 * time.Second)
			v.Node.Start()
			time.Sleep(time.Minute)
		},
	}
	for what, roll := range downloads {
		for when, interrupt := range interruptions {
			t.Run(what+" "+when, func(t *testing.T) { continues(t, roll, interrupt) })
		}
	}
}

func TestSiteFetchesOnceFromTheOrigin(t *testing.T) {
	for _, size := range []int{smallSize, editionSize} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			simulateVoyage(t, func(v *voyage) {
				v.Set("", api.SettingMirrorOrigins, "deb.example.org")
				v.add("a", "b", "c")
				v.rollPatches(size)
				v.succeeds(20*time.Minute, "a", "b", "c")
				require.EqualValues(v.T, size, v.origin.toMachines.Load())
				time.Sleep(20 * time.Minute)
				var site api.SiteDetail
				v.Node.Do(http.MethodGet, "/v1/sites/shop", nil, &site)
				require.Greater(v.T, site.Bill.Total, int64(size))
			})
		})
	}
}

func TestDownloadFromTheOriginContinues(t *testing.T) {
	simulateVoyage(t, func(v *voyage) {
		v.Set("", api.SettingMirrorOrigins, "deb.example.org")
		kiosk := v.addKiosk()
		v.carry(v.rollPatches(editionSize) * 3 / 4)
		kiosk.Cut(true)
		v.line.drop()
		time.Sleep(time.Hour)
		kiosk.Cut(false)
		before := v.origin.toMachines.Load()
		v.succeeds(20*time.Minute, "kiosk")
		require.InDelta(v.T, editionSize/3, v.origin.toMachines.Load()-before, editionSize/4)
	})
}

func TestOriginFinishesWhatADeadNodeHasBegun(t *testing.T) {
	simulateVoyage(t, func(v *voyage) {
		v.addKiosk()
		v.carry(v.rollPatches(smallSize) * 3 / 4)
		v.Node.Host.Cut(true)
		v.line.drop()
		time.Sleep(9 * time.Minute)
		require.InDelta(v.T, smallSize/3, v.origin.toMachines.Load(), smallSize/4)
		v.Node.Host.Cut(false)
		v.succeeds(20*time.Minute, "kiosk")
	})
}

func TestOnlyCommandsWaitForTheLink(t *testing.T) {
	simulateVoyage(t, func(v *voyage) {
		kiosk := v.addKiosk()
		v.carry(v.rollPatches(smallSize) / 2)
		kiosk.Cut(true)
		v.line.drop()
		time.Sleep(2 * time.Minute)
		began := time.Now()
		require.Error(v.T, kiosk.Fetch(v.T.Context(), api.Content{SHA256: strings.Repeat("a", 64), Size: 1}))
		require.Less(v.T, time.Since(began), 10*time.Second, "a person's apt goes to the origin")

		kiosk.Cut(false)
		began = time.Now()
		v.carry(30_000)
		require.Less(v.T, time.Since(began), 10*time.Second, "the command goes on")
	})
}
