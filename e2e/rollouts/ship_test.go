package rollouts

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/execute"
	"redflag/agent/holds"
	"redflag/agent/journal"
	"redflag/agent/versions"
	"redflag/api"
	"redflag/consensus/state"
	"redflag/e2e/harness"
	"redflag/internal/backoff"
	"redflag/trust"
	"redflag/trust/trusttest"
)

// ship is an agent's executor with its journal, and the replicated state of a cluster, on a simulated clock. Only
// the link between them is a stand-in: it is up from 12:00 to 14:00 UTC, except on Sundays.
type ship struct {
	t        *testing.T
	cluster  *state.Machine
	journal  *journal.Journal
	executor *execute.Executor
	target   trust.Target
	minutes  atomic.Int64 // of the link that the download has used
}

const (
	shipPayload = "the new charts"
	shipMinutes = 5*120 - 30 // that the download needs
)

func linkIsUp() bool {
	now := time.Now().UTC()
	return now.Hour()/2 == 6 && now.Weekday() != time.Sunday
}

func (s *ship) Target(context.Context, string) (trust.Target, error) {
	if !linkIsUp() {
		return trust.Target{}, trust.ErrUnavailable
	}
	return s.target, nil
}

func (s *ship) Fetch(ctx context.Context, _ trust.Target, progress func(api.Transfer)) (api.Transfer, error) {
	for s.minutes.Load() < shipMinutes && backoff.Sleep(ctx, time.Minute) {
		if linkIsUp() {
			s.minutes.Add(1)
		}
		progress(api.Transfer{Done: s.minutes.Load()})
	}
	return api.Transfer{Done: s.minutes.Load()}, ctx.Err()
}

func (s *ship) Open(string) (io.ReadSeekCloser, error) {
	return struct {
		io.ReadSeeker
		io.Closer
	}{bytes.NewReader([]byte(shipPayload)), io.NopCloser(nil)}, nil
}

func (s *ship) Versions(context.Context, string) ([]string, error) { return nil, nil }
func (s *ship) Stored(string) int64                                { return 0 }
func (s *ship) InSite(context.Context, string) bool                { return false }
func (s *ship) MakeRoom(int64, ...string) error                    { return nil }
func (s *ship) Remove(string) error                                { return nil }
func (s *ship) Retain([]string) error                              { return nil }

func (s *ship) commit(typ state.EntryType, body any) {
	s.t.Helper()
	entry := harness.Must(state.EncodeEntry(typ, time.Now(), body))
	require.NoError(s.t, harness.Must(s.cluster.Apply(state.Entry{Index: s.cluster.Applied() + 1, Data: entry}))[0].Err(), "%+v", body)
}

// found creates a cluster with the ship as its agent, and publishes the payload.
func (s *ship) found() {
	public, private, _ := ed25519.GenerateKey(nil)
	key, secret, file := harness.Must(x509.MarshalPKIXPublicKey(public)), make([]byte, sha256.Size), state.Metadata{Version: 1, Bytes: []byte("{}")}
	s.commit(state.TypeCreateToken, state.CreateToken{Token: api.Token{ID: "t", Kind: api.TokenAgent, Seats: 1}, SecretHash: secret, TTL: time.Hour})
	s.commit(state.TypeEnrolAgent, state.EnrolAgent{Agent: api.Agent{ID: "ship", Region: "sea", KeyID: s.target.SHA256}, TokenID: "t", TokenSecretHash: secret})
	s.commit(state.TypePublishArtifact, state.PublishArtifact{Targets: file, Snapshot: file, Timestamp: file, Artifact: api.Artifact{
		Name: "app", Version: "1", Length: s.target.Length, SHA256: s.target.SHA256, InfoHash: s.target.SHA256[:40], PieceLength: 1 << 18, OriginNode: "n1",
	}})
	s.commit(state.TypePutNode, state.PutNode{Node: api.Node{ID: "n1", Region: "eu", MeshAddr: "n1:7420", KeyID: fmt.Sprintf("%x", sha256.Sum256(key))}})
	s.commit(state.TypeAnnounce, state.Announce{NodeID: "n1", Level: state.Level, PublicKey: key, Signature: ed25519.Sign(private, state.LevelClaim("n1", state.Level))})
}

// poll carries the reports and announcements to the cluster, and its commands and answers back.
func (s *ship) poll() {
	for _, r := range harness.Must(s.journal.Reports(api.MaxReports)) {
		s.commit(state.TypeReports, state.Reports{Agents: []state.AgentReports{{AgentID: "ship", Reports: []api.Report{r}}}})
		require.NoError(s.t, s.journal.RemoveReports([]string{r.ID}))
	}
	var resp api.PollResponse
	_, progress := s.executor.Activity()
	for _, p := range progress {
		if change, _ := s.cluster.StandingOf(p.CommandID, "").Answer(p.Change); change != nil {
			s.commit(state.TypeAnnounceChange, state.AnnounceChange{AgentID: "ship", CommandID: p.CommandID, Phase: change.Phase, Asks: change.Asks})
			resp.Proceed = append(resp.Proceed, p.CommandID)
		}
	}
	due, _ := s.cluster.Due("ship", harness.Must(s.journal.Held()), time.Now(), nil, 0)
	for _, c := range due {
		s.commit(state.TypeLease, state.Lease{AgentID: "ship", CommandIDs: []string{c.ID}, NodeID: "n1", Duration: time.Minute, Announces: true})
		c, _ = s.cluster.Command(c.ID)
		c.Windows = "sun 02:00-05:00"
		s.cluster.Instruct(&c)
		harness.Must(s.journal.Accept([]api.Command{c}))
		s.executor.Wake()
	}
	s.executor.Answered(&api.PollRequest{Progress: progress}, &resp)
}

// look is what the leader does: it expires commands, and notes who is offline or silent.
func (s *ship) look() {
	var online [][]byte
	if linkIsUp() {
		online = append(online, harness.Must(s.cluster.AgentSet([]string{"ship"})))
	}
	for _, e := range harness.Must(s.cluster.Silences(time.Now(), online...)) {
		s.commit(state.TypeSetSilent, e)
	}
	for _, e := range harness.Must(s.cluster.Missing(online...)) {
		s.commit(state.TypeSetOffline, e)
	}
	s.commit(state.TypeTick, state.Tick{})
}

// TestShip has two hours of link a day, a payload that needs five days, and a window on Sunday without a link.
// The rollout has the default timeout of one day, and no retries.
func TestShip(t *testing.T) {
	t.Parallel()
	cluster := harness.Must(state.OpenFS(vfs.NewMem(), "state")) // its timers would tick ten times a simulated second
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(48 * time.Hour) // from Saturday to Monday
		dir := t.TempDir()
		s := &ship{
			t: t, cluster: cluster, journal: harness.Must(journal.Open(filepath.Join(dir, "journal.db"))),
			target: trusttest.Target("app", "1", "app.bin", []byte(shipPayload), "charts", 1<<18),
		}
		defer cluster.Close()
		defer s.journal.Close()
		s.executor = execute.New(execute.Config{
			Journal: s.journal, Versions: harness.Must(versions.Open(filepath.Join(dir, "artifacts"))), Targets: s, Payloads: s, Holds: &holds.Watch{Machine: holds.Of(dir)},
			Machine: func() (api.Machine, error) { return api.Machine{}, nil }, Readiness: func() *api.Readiness { return nil }, RequestPoll: func() {},
			OnIncident: func(i api.Incident) { t.Error(i) }, NetworkTimeout: execute.DefaultNetworkTimeout, Logger: hclog.NewNullLogger(),
		})
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.executor.Run(ctx) }()
		defer func() { stop(); require.NoError(t, <-ended) }()

		s.found()
		s.commit(state.TypeCreateRollout, state.CreateRollout{
			ID: "r1", Kind: api.KindInstall, Artifact: "app", Version: "1", Selector: api.Selector{All: true},
			Plan: &api.Plan{FetchAhead: true, Windows: harness.Must(api.ParseWindows("sun 02:00-05:00"))},
		})
		first := map[string]string{}
		for r := (api.Rollout{}); r.State != api.RolloutDone; time.Sleep(10 * time.Minute) {
			if synctest.Wait(); linkIsUp() {
				s.poll()
			} else {
				s.executor.Unanswered()
			}
			s.look()
			r, _ = s.cluster.Rollout("r1")
			require.Zero(t, r.Failures(), "%s: %v", time.Now(), r.Counts)
			_, err := os.Stat(filepath.Join(dir, "artifacts", "app", "current", "app.bin"))
			for what, is := range map[string]bool{"ready": r.Ready == 1, "installed": err == nil, "succeeded": r.Counts[api.StateSucceeded] == 1} {
				if is && first[what] == "" {
					first[what] = time.Now().UTC().Format("Mon 2 15h")
				}
			}
		}
		require.Equal(t, map[string]string{"ready": "Fri 7 13h", "installed": "Sun 9 02h", "succeeded": "Mon 10 12h"}, first)
		require.Len(t, s.cluster.Commands(state.CommandFilter{}, "", 0), 1, "one try")
	})
}
