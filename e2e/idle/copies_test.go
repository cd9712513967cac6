package idle

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/e2e/simtest"
)

// editionSize is the size of a payload that is large enough to be lent.
const editionSize = 2 << 20

// shop is a site whose payloads differ little from one version to the next.
type shop struct {
	*shops
	content []byte
}

func simulateShop(t *testing.T, f func(*shop)) {
	t.Helper()
	simtest.RunFleet(t, func(fleet *simtest.Fleet) {
		s := &shop{&shops{fleet}, make([]byte, editionSize)}
		_, _ = rand.Read(s.content)
		s.Publisher.Deltas = 1
		s.Set("", api.SettingAgentScan, "0s")
		f(s)
	})
}

func (s *shop) publishEdition(version string) {
	s.T.Helper()
	_, _ = rand.Read(s.content[:editionSize/4])
	file := filepath.Join(s.T.TempDir(), "app")
	require.NoError(s.T, os.WriteFile(file, s.content, 0o600))
	_, err := s.Publisher.File(s.T.Context(), file, "app", version, nil)
	require.NoError(s.T, err)
}

// serve starts an origin with one file.
func (s *shop) serve(size int) api.Content {
	s.T.Helper()
	const host = "127.72.9.2:80"
	ln, err := s.Net.Host("127.72.9.2").Listen(s.T.Context(), &net.ListenConfig{}, "tcp", host)
	require.NoError(s.T, err)
	srv := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_, _ = w.Write(s.content[:size])
	})}
	go srv.Serve(ln)
	s.T.Cleanup(func() { _ = srv.Close() })
	s.Set("", api.SettingMirrorOrigins, "127.72.9.2")
	return api.Content{SHA256: fmt.Sprintf("%x", sha256.Sum256(s.content[:size])), Size: int64(size), Origins: []string{"http://127.72.9.2/debian/Packages.xz"}}
}

func (s *shop) add(names ...string) {
	for _, name := range names {
		s.NewMachine(name, "shop").SetUp(nil)
	}
}

// copies returns how many payloads cross the link of the site while f runs.
func (s *shop) copies(f func()) float64 {
	received := func() (sum int64) {
		for _, m := range s.Machines {
			for _, n := range m.Record().Received {
				sum += n
			}
		}
		return sum
	}
	before := received()
	f()
	n := float64(received()-before) / editionSize
	s.T.Logf("%.2f copies", n)
	return n
}

func only(agents ...string) api.Selector { return api.Selector{Agents: agents} }

func TestSitePaysForTheDeltaWhoeverAsksFirst(t *testing.T) {
	simulateShop(t, func(s *shop) {
		s.Set("", api.SettingPollIdle, "3m")
		s.publishEdition("1")
		s.add("till")
		s.install(only("till"), "1")
		s.add("new")
		s.Set("new", api.SettingPollIdle, "2s")
		time.Sleep(5 * time.Minute)
		s.publishEdition("2")
		require.Less(s.T, s.copies(func() { s.install(api.Selector{All: true}, "2") }), 0.4)
	})
}

func TestNoDeltaBesideTheWholePayload(t *testing.T) {
	for name, head := range map[string]time.Duration{"after it": 10 * time.Minute, "during its download": time.Minute} {
		t.Run(name, func(t *testing.T) {
			simulateShop(t, func(s *shop) {
				s.Set("", api.SettingPollIdle, "20s")
				s.publishEdition("1")
				s.add("till", "new")
				s.install(only("till"), "1")
				s.Set("", api.SettingAgentDownload, "96kbit")
				s.publishEdition("2")
				require.Less(s.T, s.copies(func() {
					first := s.roll(only("new"), "2", api.Plan{})
					time.Sleep(head)
					s.install(only("till"), "2")
					within(s.T, 5*time.Minute, "the new machine has it", first)
				}), 1.2)
			})
		})
	}
}

// No broadcast introduces simulated machines to each other, as behind a firewall that admits only the swarm's port.
func TestNewMachinesFetchOneCopy(t *testing.T) {
	for _, gap := range []time.Duration{0, 50 * time.Millisecond, 400 * time.Millisecond} {
		simulateShop(t, func(s *shop) {
			file := s.serve(editionSize / 4)
			s.add("a", "b", "c", "d")
			require.Less(s.T, s.copies(func() {
				var all errgroup.Group
				for _, m := range s.Machines {
					all.Go(func() error { return m.Fetch(s.T.Context(), file) })
					time.Sleep(gap)
				}
				require.NoError(s.T, all.Wait())
			}), 0.35, gap)
		})
	}
}

func TestPauseStopsADownload(t *testing.T) {
	for _, artifact := range []string{"app", api.PatchesArtifact} {
		t.Run(artifact, func(t *testing.T) {
			simulateShop(t, func(s *shop) {
				t := s.T
				s.Set("", api.SettingAgentDownload, "64kbit")
				require.NoError(t, s.Publish(&simtest.Release{
					Artifact: artifact, Version: "1", Size: editionSize, Lists: []api.Content{s.serve(editionSize)}, Packages: []simtest.Package{{Name: "curl", Version: "2"}},
				}))
				s.add("till")
				s.Node.Do(http.MethodPost, "/v1/rollouts", api.CreateRolloutRequest{
					ID: "v1", Kind: api.KindInstall, Artifact: artifact, Version: "1", Selector: only("till"), Plan: api.Plan{Timeout: api.Duration(15 * time.Minute)},
				}, nil)
				var r api.Rollout
				all := s.copies(func() {
					time.Sleep(3 * time.Minute)
					s.Node.Do(http.MethodPost, "/v1/rollouts/v1/pause", struct{}{}, nil)
					time.Sleep(30 * time.Second)
					require.Less(t, s.copies(func() { time.Sleep(20 * time.Minute) }), 0.03)
					s.Node.Do(http.MethodPost, "/v1/rollouts/v1/resume", struct{}{}, nil)
					within(t, 8*time.Minute, "the version is installed", func() bool {
						s.Node.Do(http.MethodGet, "/v1/rollouts/v1", nil, &r)
						return r.Counts[api.StateSucceeded] == 1
					})
				})
				require.Less(t, all, 1.25, "the machine has kept what it had")
				require.InEpsilon(t, editionSize, r.Transfer.Total, 0.05)
				require.InEpsilon(t, editionSize, r.Transfer.FromNodes+r.Transfer.FromFallback, 0.1)
			})
		})
	}
}

func TestHaltStopsADownload(t *testing.T) {
	simulateShop(t, func(s *shop) {
		require.NoError(s.T, s.Publish(&simtest.Release{Artifact: "app", Version: "1", Size: editionSize, Fault: simtest.Fails, On: []string{"quick"}}))
		s.add("slow")
		s.NewMachine("quick", "office").SetUp(nil)
		s.Set("slow", api.SettingAgentDownload, "64kbit")
		s.Set("", api.SettingPollIdle, "10s")
		time.Sleep(2 * time.Minute)
		_, out, ok := s.Type("rollout", "create", "app@1", "--to", "all", "--rollout-id", "v1", "--wave", "100%", "--max-failure-ratio", "10")
		require.True(s.T, ok, out)
		state := func() api.RolloutState {
			var r api.Rollout
			s.Node.Do(http.MethodGet, "/v1/rollouts/v1", nil, &r)
			return r.State
		}
		within(s.T, 3*time.Minute, "the rollout halts", func() bool { return state() == api.RolloutHalted })
		time.Sleep(30 * time.Second)
		require.Less(s.T, s.copies(func() { time.Sleep(5 * time.Minute) }), 0.03)
	})
}
