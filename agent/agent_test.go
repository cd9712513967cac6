package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch/swarm"
	"redflag/agent/journal"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
	"redflag/p2p/infodict"
	"redflag/trust"
	"redflag/trust/pki"
)

// payload returns size random bytes that depend on seed.
func payload(seed uint64, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(b)
	return b
}

func TestInstallUpgradeAndRollBackOverTheSwarm(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	one, two := payload(1, 900<<10), payload(2, 1<<20)
	c.publish("app", "1.0", one)
	c.publish("app", "2.0", two)
	cfg := c.config()
	var log bytes.Buffer
	cfg.Logger = telemetry.NewLogger("agent", &log, false)
	stop := start(t, cfg)

	first := c.await(c.order(api.KindInstall, "app", "1.0"))
	require.Equal(t, api.StateSucceeded, first.State, first.Failure)
	require.Equal(t, int64(len(one)), first.Transfer.FromNodes)
	require.Equal(t, string(one), current(t, cfg, "app"))

	upgrade := c.order(api.KindInstall, "app", "2.0")
	require.Equal(t, api.StateSucceeded, c.await(upgrade).State)
	require.Equal(t, string(two), current(t, cfg, "app"))

	again := c.await(c.order(api.KindInstall, "app", "2.0"))
	require.Equal(t, api.StateSucceeded, again.State)
	require.Nil(t, again.Transfer, "nothing was fetched")

	require.Equal(t, api.StateSucceeded, c.await(c.order(api.KindRollback, "app", "")).State)
	require.Equal(t, string(one), current(t, cfg, "app"))
	failed := c.await(c.order(api.KindRollback, "app", ""))
	require.Equal(t, api.ErrorNoPrevious, failed.Failure.Class)

	unknown := c.await(c.order("transmogrify", "app", ""))
	require.Equal(t, api.StateFailed, unknown.State)
	require.Equal(t, api.ErrorUnsupported, unknown.Failure.Class)

	states := []api.State{}
	for _, r := range c.reported(upgrade) {
		states = append(states, r.State)
	}
	require.Equal(t, []api.State{api.StateRunning, api.StateSucceeded}, states)
	stop()
	for _, cmd := range c.queue {
		require.Contains(t, log.String(), cmd.CorrelationID)
	}
	require.NotContains(t, log.String(), secret)
}

func TestInstallRefusals(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	c.publish("app", "1.0", payload(1, 300<<10))
	good := payload(2, 300<<10)
	c.publish("app", "2.0", good)
	c.publish("app", "3.0", payload(3, 300<<10))
	cfg := c.config()
	start(t, cfg)
	require.Equal(t, api.StateSucceeded, c.await(c.order(api.KindInstall, "app", "2.0")).State)

	refused := func(version string, class api.ErrorClass, why string) {
		t.Helper()
		r := c.await(c.order(api.KindInstall, "app", version))
		require.Equal(t, api.StateFailed, r.State)
		require.Equal(t, class, r.Failure.Class, r.Failure.Message)
		require.Contains(t, r.Failure.Message, why)
		require.Equal(t, string(good), current(t, cfg, "app"), "the old version stays")
	}
	refused("1.0", api.ErrorDowngrade, "older than the installed 2.0")
	refused("latest", api.ErrorVerify, "malformed")

	// A target whose signature is for other bytes than the swarm has.
	evil := payload(9, 300<<10)
	torrent, err := infodict.Make(bytes.NewReader(evil), int64(len(evil)))
	require.NoError(t, err)
	c.seed(torrent, evil)
	c.repo.Publish("app", "4.0", "app.bin", payload(4, 300<<10), torrent.InfoHash, torrent.PieceLength)
	refused("4.0", api.ErrorVerify, "wrong hash")
	require.NoDirExists(t, filepath.Join(cfg.DataDir, "swarm", torrent.InfoHash), "it is not given to others")

	c.repo.Publish("app", "5.0", "app.bin", good, torrent.InfoHash, torrent.PieceLength)
	c.repo.Tamper("timestamp.json")
	refused("5.0", api.ErrorVerify, "not signed by the trusted keys")
	if tier.Short() {
		return // the agent gives a node with old metadata five seconds to catch up
	}
	c.repo.RollBackTo(3) // when 2.0 was the newest version
	refused("3.0", api.ErrorVerify, "older than what was already seen")
}

func TestLostReplyRunsACommandOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	c.publish("app", "1.0", payload(1, 300<<10))
	c.loseReply = 1
	start(t, c.config())
	id := c.order(api.KindInstall, "app", "1.0")
	require.Equal(t, api.StateSucceeded, c.await(id).State)

	// The cluster loses the report and sends the command again.
	c.set(func() { c.reports = nil })
	again := c.await(id)
	require.Equal(t, api.StateSucceeded, again.State)
	require.Len(t, c.reported(id), 1, "answered from the journal, not run")
	c.set(func() { require.Positive(t, n.polled) })
}

func TestReportsSurviveARestartUntilAccepted(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	c.publish("app", "1.0", payload(1, 300<<10))
	cfg := c.config()
	c.falter = true // sends one command, then fails every poll
	stop := start(t, cfg)
	id := c.order(api.KindInstall, "app", "1.0")
	link := filepath.Join(cfg.DataDir, "artifacts", "app", "current")
	require.Eventually(t, func() bool { _, err := os.Stat(link); return err == nil }, testwait.Patience, time.Millisecond)
	stop()
	j, err := journal.Open(filepath.Join(cfg.DataDir, "journal.db"))
	require.NoError(t, err)
	waiting, err := j.Reports(api.MaxReports)
	require.NoError(t, err)
	require.Len(t, waiting, 2)
	require.NoError(t, j.Close())
	require.Empty(t, c.reported(id))

	// The data directory and one working node are enough to continue.
	cfg.Nodes, cfg.Token, cfg.ID, cfg.Region = nil, "", "", ""
	c.set(func() { n.broken, c.falter = false, false })
	start(t, cfg)
	require.Equal(t, api.StateSucceeded, c.await(id).State)
	require.Len(t, c.reported(id), 2)
	require.Equal(t, 1, c.enrolled)
}

func TestCancelledCommandStops(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	target := c.publish("app", "1.0", payload(1, 300<<10))
	require.NoError(t, n.swarm.Remove(target.Custom.InfoHash)) // the download never completes
	cfg := c.config()
	start(t, cfg)
	c.set(func() { c.refuse = true })
	c.order(api.KindInstall, "app", "1.0")
	idle := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		held := slices.IndexFunc(c.polls, func(p api.PollRequest) bool { return len(p.Held) == 1 })
		return held >= 0 && slices.ContainsFunc(c.polls[held:], func(p api.PollRequest) bool { return len(p.Held) == 0 })
	}
	require.Eventually(t, idle, testwait.Patience, time.Millisecond)
	require.NoDirExists(t, filepath.Join(cfg.DataDir, "artifacts", "app", "current"))
}

func TestFailoverAndReturn(t *testing.T) {
	t.Parallel()
	tier.CI(t, "waits for the trials of a node that has failed")
	c := newCluster(t)
	near, far := c.node("n1", "eu"), c.node("n2", "us")
	cfg := c.config()
	cfg.Nodes = cfg.Nodes[:1]
	start(t, cfg)
	count := func(n *fakeNode) (polled int) {
		c.set(func() { polled = n.polled })
		return polled
	}
	require.Eventually(t, func() bool { return count(near) >= 3 }, testwait.Patience, time.Millisecond)
	require.Zero(t, count(far), "the own region comes first")

	c.set(func() { near.broken = true })
	require.Eventually(t, func() bool { return count(far) >= 2 }, testwait.Patience, time.Millisecond)
	c.set(func() { near.broken = false })
	before := count(near)
	require.Eventually(t, func() bool { return count(near) >= before+2 }, testwait.Patience, time.Millisecond)
	near.stop()
	before = count(far)
	require.Eventually(t, func() bool { return count(far) >= before+1 }, testwait.Patience, time.Millisecond)
}

func TestSettingsApplyLiveAndAfterARestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	c.settings = &api.AgentSettings{Version: 7, Debug: true, DownloadLimit: 8e6, UploadLimit: 1e6}
	cfg := c.config()
	cfg.UploadLimit = 5e5
	var log bytes.Buffer
	cfg.Logger = telemetry.NewLogger("agent", &log, false)
	stop := start(t, cfg)
	require.Eventually(t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.polls) > 1 && c.polls[len(c.polls)-1].SettingsVersion == 7
	}, 30*time.Second, time.Millisecond, "it polls again when the node says, and not after its default of a minute")
	require.True(t, cfg.Logger.IsDebug())
	stop()

	kept, err := nodes.LoadLastPoll(cfg.DataDir)
	require.NoError(t, err)
	require.Equal(t, *c.settings, kept.Settings)
	c.set(func() { c.settings = nil })
	log.Reset()
	before := c.count()
	stop = start(t, cfg)
	require.Eventually(t, func() bool { return c.count() > before }, testwait.Patience, time.Millisecond)
	stop()
	require.Regexp(t, `settings applied.*8mbit.*500kbit`, log.String(), "the machine's own cap is stricter")
}

func TestTwoAgentsOnOneDirectory(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	cfg := c.config()
	start(t, cfg)
	require.Eventually(t, func() bool { return c.count() > 0 }, testwait.Patience, time.Millisecond)
	second, err := New(cfg)
	require.NoError(t, err)
	err = second.Run(t.Context())
	require.Equal(t, api.CodeConflict, api.CodeOf(err))
	require.ErrorContains(t, err, "another agent runs on")
}

func (c *cluster) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.polls)
}

func TestChangedPayloadIsRepaired(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	old := payload(1, 300<<10)
	c.publish("app", "1.0", old)
	target := c.publish("app", "2.0", payload(2, 300<<10))
	cfg := c.config()
	stop := start(t, cfg)
	require.Equal(t, api.StateSucceeded, c.await(c.order(api.KindInstall, "app", "1.0")).State)
	stop()

	// Somebody on the machine changes the stored payload before the install.
	log, creds := hclog.NewNullLogger(), c.member(pki.RoleAgent, "a1", "eu")
	conf := func(string) *tls.Config { return creds.NodeClientTLS(pki.ALPNHTTP) }
	s := swarm.New(swarm.Config{
		DataDir: cfg.DataDir, Addr: cfg.SwarmAddr, Credentials: creds, Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log}), Logger: log,
		Nodes: nodes.NewClient(nodes.NewList("eu", []string{n.addr.Addr}, nil), conf, log),
	})
	_, err := s.Fetch(t.Context(), target, func(api.Transfer) {})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	data, err := filepath.Glob(filepath.Join(cfg.DataDir, "swarm", target.Custom.InfoHash, "data*"))
	require.NoError(t, err)
	require.Len(t, data, 1)
	f, err := os.OpenFile(data[0], os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("evil"), 1000)
	require.NoError(t, err)
	require.NoError(t, f.Close())

	start(t, cfg)
	r := c.await(c.order(api.KindInstall, "app", "2.0"))
	require.Equal(t, api.StateSucceeded, r.State, "the piece is fetched again: %v", r.Failure)
	require.Equal(t, string(payload(2, 300<<10)), current(t, cfg, "app"))
}

// A node whose clock is hours off signs commands that nobody can accept. Its agents use another
// node, as if it were down.
func TestNodeWithAWrongClockIsLeft(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	near, far := c.node("n1", "eu"), c.node("n2", "us")
	c.publish("app", "1.0", payload(1, 300<<10))
	near.skew = 3 * time.Hour
	cfg := c.config()
	cfg.Nodes = cfg.Nodes[:1]
	start(t, cfg)
	require.Equal(t, api.StateSucceeded, c.await(c.order(api.KindInstall, "app", "1.0")).State)
	c.set(func() { require.Positive(t, far.polled) })
}

// Payloads that an agent only seeds go before an update fails for lack of disk space.
func TestSeededPayloadsMakeRoom(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	old, next := c.publish("app", "1.0", payload(1, 300<<10)), c.publish("app", "2.0", payload(2, 300<<10))
	log, creds := hclog.NewNullLogger(), c.member(pki.RoleAgent, "a1", "eu")
	conf := func(string) *tls.Config { return creds.NodeClientTLS(pki.ALPNHTTP) }
	free := int64(1 << 40)
	s := swarm.New(swarm.Config{
		DataDir: t.TempDir(), Addr: "127.0.0.1:0", Credentials: creds, Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log}), Logger: log,
		Nodes:    nodes.NewClient(nodes.NewList("eu", []string{n.addr.Addr}, nil), conf, log),
		DiskFree: func() (int64, bool) { return free, true },
	})
	defer func() { require.NoError(t, s.Close()) }()
	for _, target := range []trust.Target{old, next} {
		_, err := s.Fetch(t.Context(), target, func(api.Transfer) {})
		require.NoError(t, err)
	}
	require.NoError(t, s.MakeRoom(next.Length, next.Custom.InfoHash))
	require.Equal(t, old.Length+next.Length, s.Seeded())
	free = 0
	require.NoError(t, s.MakeRoom(next.Length, next.Custom.InfoHash))
	require.Equal(t, next.Length, s.Seeded())
}

// The rest of a cancelled download counts as free disk space, and goes when an update needs it.
func TestUnfinishedPayloadsMakeRoom(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	old := c.publish("app", "1.0", payload(1, 4<<20))
	log, creds := hclog.NewNullLogger(), c.member(pki.RoleAgent, "a1", "eu")
	dir, free := t.TempDir(), int64(0)
	s := swarm.New(swarm.Config{
		DataDir: dir, Addr: "127.0.0.1:0", Credentials: creds, Limits: swarm.NewLimits(swarm.LimitsConfig{Logger: log, Download: 4_000_000}), Logger: log,
		Nodes:    nodes.NewClient(nodes.NewList("eu", []string{n.addr.Addr}, nil), func(string) *tls.Config { return creds.NodeClientTLS(pki.ALPNHTTP) }, log),
		DiskFree: func() (int64, bool) { return free, true },
	})
	defer func() { require.NoError(t, s.Close()) }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	got, err := s.Fetch(ctx, old, func(now api.Transfer) {
		if now.Done > 0 {
			cancel()
		}
	})
	require.ErrorIs(t, err, context.Canceled)
	kept := s.Seeded() // a piece may arrive while the download stops
	require.GreaterOrEqual(t, kept, got.Done)
	require.Less(t, kept, old.Length)
	require.NoError(t, s.MakeRoom(0, old.Custom.InfoHash))
	require.Equal(t, kept, s.Seeded(), "the command is repeated")
	require.NoError(t, s.MakeRoom(0, "another version"))
	require.Zero(t, s.Seeded())
	require.NoDirExists(t, filepath.Join(dir, "swarm", old.Custom.InfoHash))
}

// Payloads that are only seeded go when they exceed their quota, or when the disk is nearly full.
// One that waits for its install stays, however long its download took.
func TestSeededPayloadsGoBeforeOthers(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	seeded, next := c.publish("app", "1.0", payload(1, 300<<10)), c.publish("app", "2.0", payload(2, 300<<10))
	log, creds, dir := hclog.NewNullLogger(), c.member(pki.RoleAgent, "a1", "eu"), t.TempDir()
	limits := swarm.NewLimits(swarm.LimitsConfig{Logger: log})
	var full, installed atomic.Bool
	var checks atomic.Int64 // of the full disk
	s := swarm.New(swarm.Config{
		DataDir: dir, Addr: "127.0.0.1:0", Credentials: creds, Limits: limits, Logger: log, Metered: func() bool { return false },
		Nodes: nodes.NewClient(nodes.NewList("eu", []string{n.addr.Addr}, nil), func(string) *tls.Config { return creds.NodeClientTLS(pki.ALPNHTTP) }, log),
		DiskFree: func() (int64, bool) {
			if full.Load() {
				checks.Add(1)
				return 0, true
			}
			return 1 << 40, true
		},
		Installed: func() ([]string, error) {
			if installed.Load() {
				return []string{next.Custom.InfoHash}, nil
			}
			return []string{seeded.Custom.InfoHash}, nil
		},
	})
	defer func() { require.NoError(t, s.Close()) }()
	for _, target := range []trust.Target{seeded, next} {
		_, err := s.Fetch(t.Context(), target, func(api.Transfer) {})
		require.NoError(t, err)
		old := time.Now().Add(-time.Hour)
		require.NoError(t, os.Chtimes(filepath.Join(dir, "swarm", target.Custom.InfoHash, "info"), old, old))
	}
	limits.Apply(api.AgentSettings{Values: map[api.SettingKey]string{api.SettingSeedQuota: "1B"}})
	go func() { _ = s.RunSeeding(t.Context()) }()
	require.Eventually(t, func() bool { return !s.Has(seeded.Custom.InfoHash) }, testwait.Patience, time.Millisecond)
	require.True(t, s.Has(next.Custom.InfoHash), "its install has not finished")

	limits.Apply(api.AgentSettings{})
	full.Store(true)
	require.Eventually(t, func() bool { return checks.Load() > 2 }, testwait.Patience, time.Millisecond)
	require.True(t, s.Has(next.Custom.InfoHash), "its install has not finished")
	installed.Store(true)
	require.Eventually(t, func() bool { return !s.Has(next.Custom.InfoHash) }, testwait.Patience, time.Millisecond)
}
