package execute

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"redflag/agent/cluster/identity"
	"redflag/agent/fetch"
	"redflag/agent/fetch/fetchtest"
	"redflag/agent/host/holds"
	"redflag/agent/host/system"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/agent/journal"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/p2p"
	"redflag/trust"
	"redflag/trust/trusttest"
)

// shelf replaces the swarm and the signed metadata, without a network. It fails as told.
type shelf struct {
	mu        sync.Mutex
	signed    map[string]trust.Target
	content   map[string][]byte // by info hash
	have      map[string]bool   // complete payloads
	fetches   int
	onTarget  func() error
	onFetch   func(ctx context.Context, progress func(api.Transfer)) error
	readError error
	retry     *fetch.RetryLimits // of the last executor
	// takes is how long the download of a payload takes, by info hash. It shrinks as the download goes on.
	takes map[string]time.Duration
	// roomTakes is how long it takes to make room on the disk.
	roomTakes time.Duration
}

// set calls f with the shelf locked.
func (s *shelf) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func newShelf() *shelf {
	return &shelf{signed: map[string]trust.Target{}, content: map[string][]byte{}, have: map[string]bool{}, takes: map[string]time.Duration{}}
}

func (s *shelf) add(version string) {
	content := []byte("payload " + version)
	t := trusttest.Target("app", version, "app.bin", content, "info of "+version, 1<<18)
	s.signed[t.Path], s.content[t.Custom.InfoHash] = t, content
}

func (s *shelf) Target(_ context.Context, path string) (trust.Target, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.onTarget != nil {
		if err := s.onTarget(); err != nil {
			return trust.Target{}, err
		}
	}
	t, ok := s.signed[path]
	if !ok {
		return t, trust.ErrUnknownTarget
	}
	return t, nil
}

func (*shelf) CheckWithdrawn(string) error { return nil }

func (s *shelf) Versions(context.Context, string) (all []string, err error) {
	for _, t := range s.signed {
		all = append(all, t.Custom.Version)
	}
	return all, nil
}

func (s *shelf) Fetch(ctx context.Context, t trust.Target, progress func(api.Transfer)) (api.Transfer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.have[t.Custom.InfoHash] {
		return api.Transfer{Total: t.Length, Done: t.Length}, nil
	}
	s.fetches++
	if s.onFetch != nil {
		if err := s.onFetch(ctx, progress); err != nil {
			return api.Transfer{FromPeers: 1}, err
		}
	}
	for hash := t.Custom.InfoHash; s.takes[hash] > 0; s.takes[hash] -= time.Second {
		s.mu.Unlock()
		progress(api.Transfer{Done: time.Now().Unix()})
		slept := backoff.Sleep(ctx, time.Second)
		if s.mu.Lock(); !slept {
			return api.Transfer{}, ctx.Err()
		}
	}
	s.have[t.Custom.InfoHash] = true
	return api.Transfer{FromPeers: t.Length, Total: t.Length, Done: t.Length}, nil
}

func (s *shelf) Stored(string) int64                 { return 0 }
func (s *shelf) InSite(context.Context, string) bool { return false }
func (s *shelf) MakeRoom(int64, ...string) error     { time.Sleep(s.roomTakes); return nil }

func (s *shelf) Open(infoHash string) (io.ReadSeekCloser, error) {
	if s.readError != nil {
		return nil, s.readError
	}
	return struct {
		io.ReadSeeker
		io.Closer
	}{bytes.NewReader(s.content[infoHash]), io.NopCloser(nil)}, nil
}

func (s *shelf) ShareFrom(string, string) error { return errors.ErrUnsupported }

func (s *shelf) Remove(infoHash string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.have, infoHash)
	return nil
}

func (s *shelf) Retain(keep []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for hash := range s.have {
		if !slices.Contains(keep, hash) {
			delete(s.have, hash)
		}
	}
	return nil
}

// testExecutor returns an executor whose journal and store are in one data directory.
func testExecutor(j *journal.Journal, store *versions.Store, s *shelf, host install.Host) *Executor {
	dir := filepath.Dir(store.Dir)
	n := fetchtest.Offline(dir)
	s.retry = fetch.NewRetryLimits(time.Minute)
	fetcher, err := fetch.Open(context.Background(), fetch.Config{
		DataDir: dir, Swarm: n.Swarm, Limits: n.Limits, Nodes: n.Nodes, Sockets: n, Logger: hclog.NewNullLogger(),
		Journal: j, Versions: store, Targets: s, Payloads: s, Retry: s.retry,
		Free: func() int64 { return 1 << 30 }, Memory: func() (int64, bool) { return 0, false }, Metered: func() bool { return false },
	})
	if err != nil {
		panic(err) // some callers are the main function of a process
	}
	return New(Config{
		Journal: j, Versions: store, Targets: s, Fetcher: fetcher, Host: host, Logger: hclog.NewNullLogger(), System: packages.Of(&system.System{Root: filepath.Dir(store.Dir)}),
		Machine: func() (api.Machine, error) { return identity.Machine(filepath.Dir(store.Dir)) }, Readiness: func() *api.Readiness { return nil },
		NetworkTimeout: time.Minute, RequestPoll: func() {}, Holds: &holds.Watch{Machine: holds.Of(filepath.Dir(store.Dir))}, OnIncident: func(api.Incident) {},
	})
}

// carryOut runs one command, without the others in the journal.
func (e *Executor) carryOut(ctx context.Context, en *journal.Entry) error {
	e.mu.Lock()
	t := e.addTask(ctx, en)
	e.mu.Unlock()
	return e.execute(t) //nolint:contextcheck // the task has it
}

// machine is a data directory with an executor.
type machine struct {
	t     *testing.T
	dir   string
	shelf *shelf
	*Executor
}

func testStore(t *testing.T, dir string) *versions.Store {
	t.Helper()
	s, err := versions.Open(dir)
	require.NoError(t, err)
	return s
}

// running returns the content of the installed file.
func running(t *testing.T, dir string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "app", "current", "app.bin"))
	require.NoError(t, err)
	return string(b)
}

func names(t *testing.T, dir string) (all []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

func newMachine(t *testing.T, versions ...string) *machine {
	t.Helper()
	m := &machine{t: t, dir: t.TempDir(), shelf: newShelf()}
	for _, v := range versions {
		m.shelf.add(v)
	}
	m.boot()
	return m
}

// boot opens the data directory again, as after a crash.
func (m *machine) boot() {
	m.t.Helper()
	if m.Executor != nil {
		require.NoError(m.t, m.journal.Close())
	}
	j := testJournal(m.t, filepath.Join(m.dir, "journal.db"))
	m.Executor = testExecutor(j, testStore(m.t, filepath.Join(m.dir, "artifacts")), m.shelf, install.Host{})
	m.retryBase = time.Millisecond
	m.shelf.retry.FirstPause = time.Millisecond
	m.shelf.retry.StaleNode = 20 * time.Millisecond
}

func (m *machine) order(kind api.Kind, version string) {
	m.t.Helper()
	cmd := command(len(outbox(m.t, m.journal)) + 100)
	cmd.Kind, cmd.Version = kind, version
	accept(m.t, m.journal, cmd)
}

// work runs all commands and returns the last report.
func (m *machine) work() api.Report {
	m.t.Helper()
	for e := next(m.t, m.journal); e != nil; e = next(m.t, m.journal) {
		require.NoError(m.t, m.carryOut(m.t.Context(), e))
	}
	reports := outbox(m.t, m.journal)
	return reports[len(reports)-1]
}

func (m *machine) install(version string) api.Report {
	m.t.Helper()
	m.order(api.KindInstall, version)
	return m.work()
}

func TestFailureClasses(t *testing.T) {
	full := fmt.Errorf("write: %w", syscall.ENOSPC)
	for name, tc := range map[string]struct {
		spoil func(*shelf)
		want  api.ErrorClass
	}{
		"bad signature":    {func(s *shelf) { s.onTarget = func() error { return trust.ErrSignature } }, api.ErrorVerify},
		"unknown target":   {func(s *shelf) { delete(s.signed, "app/2.0") }, api.ErrorVerify},
		"no node":          {func(s *shelf) { s.onTarget = func() error { return trust.ErrUnavailable } }, api.ErrorNetwork},
		"full store":       {func(s *shelf) { s.onFetch = failing(fmt.Errorf("%w: %w", p2p.ErrDisk, full)) }, api.ErrorDisk},
		"no peers":         {func(s *shelf) { s.onFetch = failing(errors.New("peers went away")) }, api.ErrorNetwork},
		"other info":       {func(s *shelf) { s.onFetch = failing(p2p.ErrInfoMismatch) }, api.ErrorVerify},
		"full disk":        {func(s *shelf) { s.readError = full }, api.ErrorDisk},
		"unreadable store": {func(s *shelf) { s.readError = syscall.EIO }, api.ErrorDisk},
		"wrong bytes":      {func(s *shelf) { s.content["info of 2.0"] = []byte("payload 2.1") }, api.ErrorVerify},
		"longer":           {func(s *shelf) { s.content["info of 2.0"] = []byte("payload 2.0 and more") }, api.ErrorVerify},
		"target of another version": {func(s *shelf) {
			s.signed["app/2.0"] = s.signed["app/1.0"]
		}, api.ErrorVerify},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMachine(t, "1.0", "2.0")
				m.networkTimeout = 50 * time.Millisecond
				m.shelf.retry.Network = m.networkTimeout
				require.Equal(t, api.StateSucceeded, m.install("1.0").State)
				tc.spoil(m.shelf)
				r := m.install("2.0")
				require.Equal(t, api.StateFailed, r.State)
				require.Equal(t, tc.want, r.Failure.Class, r.Failure.Message)
				require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
				require.Equal(t, []string{"current", "versions"}, names(t, filepath.Join(m.dir, "artifacts", "app")))
				activity, _ := m.Activity()
				require.Equal(t, api.ActivityFailing, activity)
			})
		})
	}
}

func failing(err error) func(context.Context, func(api.Transfer)) error {
	return func(context.Context, func(api.Transfer)) error { return err }
}

func TestSameVersionWithOtherContentIsRefused(t *testing.T) {
	m := newMachine(t, "1.0")
	require.Equal(t, api.StateSucceeded, m.install("1.0").State)
	m.shelf.signed["app/1.0"] = trusttest.Target("app", "1.0", "app.bin", []byte("other"), "other info", 1<<18)
	r := m.install("1.0")
	require.Equal(t, api.ErrorVerify, r.Failure.Class)
	require.Equal(t, "payload 1.0", running(t, m.versions.Dir))
}

func TestInterruptedDownloadGoesOn(t *testing.T) {
	m := newMachine(t, "1.0")
	tries := 0
	m.shelf.onFetch = func(context.Context, func(api.Transfer)) error {
		if tries++; tries < 5 {
			return errors.New("peers went away")
		}
		return nil
	}
	r := m.install("1.0")
	require.Equal(t, api.StateSucceeded, r.State)
	require.Equal(t, int64(4+len("payload 1.0")), r.Transfer.FromPeers, "the bytes of all attempts")
}

func TestStalledDownloadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(t, "1.0")
		m.networkTimeout = 50 * time.Millisecond
		m.shelf.retry.Network = m.networkTimeout
		m.shelf.onFetch = func(ctx context.Context, progress func(api.Transfer)) error {
			progress(api.Transfer{Total: 10})
			<-ctx.Done()
			return ctx.Err()
		}
		r := m.install("1.0")
		require.Equal(t, api.ErrorNetwork, r.Failure.Class)
		require.Contains(t, r.Failure.Message, "no data received for 50ms")
	})
}

func TestShutdownLeavesTheCommandHeld(t *testing.T) {
	m := newMachine(t, "1.0")
	m.order(api.KindInstall, "1.0")
	ctx, cancel := context.WithCancel(t.Context())
	m.shelf.onFetch = func(ctx context.Context, progress func(api.Transfer)) error {
		progress(api.Transfer{Total: 11, Done: 5})
		activity, doing := m.Activity()
		require.Equal(t, api.ActivityDownloading, activity)
		require.Equal(t, int64(5), doing[0].Transfer.Done)
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}
	require.NoError(t, m.Run(ctx))
	m.boot()
	m.shelf.onFetch = nil
	require.Equal(t, api.StateRunning, next(t, m.journal).State)
	require.Equal(t, api.StateSucceeded, m.work().State)
}

// An install fails after its scripts have run, and cannot be rolled back. The next try must
// not succeed because the files of the version are in place.
func TestFailedInstallIsTriedAgain(t *testing.T) {
	m := newMachine(t)
	well := filepath.Join(m.dir, "well")
	m.addModule("1.0", map[string]string{"install": greeting, "commit": "#!/bin/sh\ntest -e " + well + "\n"})
	for try := range 2 {
		r := m.install("1.0")
		require.Equal(t, api.StateFailed, r.State)
		require.Contains(t, r.Failure.Message, "no rollback step")
		require.Equal(t, try+1, m.timesRun())
		installed, err := m.versions.Installed()
		require.NoError(t, err)
		require.Equal(t, []api.Installed{{Name: "app", Version: "1.0"}}, installed, "without a hash it does not count as installed")
	}
	require.NoError(t, os.WriteFile(well, nil, 0o600))
	require.Equal(t, api.StateSucceeded, m.install("1.0").State)
	require.Equal(t, api.StateSucceeded, m.install("1.0").State)
	require.Equal(t, 3, m.timesRun(), "a version that is installed is not installed again")
}

// A rollback fails half-way. Its next try returns to the same version, not to an older one.
func TestFailedRollbackIsTriedAgain(t *testing.T) {
	m := newMachine(t)
	m.versions.Keep = 2
	ill := filepath.Join(m.dir, "ill")
	for _, v := range []string{"1.0", "2.0", "3.0"} {
		m.addModule(v, map[string]string{"install": greeting, "commit": "#!/bin/sh\ntest ! -e " + ill + "\n"})
		require.Equal(t, api.StateSucceeded, m.install(v).State)
	}
	require.NoError(t, os.WriteFile(ill, nil, 0o600))
	m.order(api.KindRollback, "")
	require.Equal(t, api.StateFailed, m.work().State)
	require.NoError(t, os.Remove(ill))
	m.order(api.KindRollback, "")
	require.Equal(t, api.StateSucceeded, m.work().State)
	cur, err := m.versions.Current("app")
	require.NoError(t, err)
	require.Equal(t, "2.0", cur.Version)
}
