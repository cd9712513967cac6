//go:build linux

package scale

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/bench/row"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

// randomFile writes a file that cannot be compressed, and returns its path.
func randomFile(m *harness.Mesh, seed byte, size int64) string {
	m.T.Helper()
	out, err := os.Create(m.Path("app.bin"))
	require.NoError(m.T, err)
	defer out.Close()
	_, err = io.CopyN(out, rand.NewChaCha8([32]byte{seed}), size)
	require.NoError(m.T, err)
	return out.Name()
}

// timed returns how many seconds work takes. Earlier writes reach the disk first.
func timed(work func()) float64 {
	syscall.Sync()
	began := time.Now()
	work()
	return time.Since(began).Seconds()
}

// fastRound has the figures of one rollout on a link without a limit, and those of curl beside it.
type fastRound struct {
	publish, install, curl float64 // seconds
	written, held          float64 // copies, of the agent with the most
}

// TestFastLink compares a payload of 1 GiB on a link without a limit with curl.
func TestFastLink(t *testing.T) {
	tier.Release(t, "is a benchmark")
	tier.Programs(t, "nginx", "curl", "openssl")
	one, four := runFastRounds(t, 1), runFastRounds(t, 4)
	one.leaveRows(t, "one agent: ")
	four.leaveRows(t, "four agents: ")
	require.NoError(t, row.Add("time of publish", median(one.figures(func(r fastRound) float64 { return r.publish })), "s", ""))
	ratios := one.figures(func(r fastRound) float64 { return r.publish / r.curl })
	require.NoError(t, row.Check("time of publish against one curl", median(ratios), "", "≤ 1.5"))
}

// fastRounds are the rounds with one number of agents.
type fastRounds []fastRound

func runFastRounds(t *testing.T, agents int) (rounds fastRounds) {
	t.Helper()
	for range 3 {
		require.True(t, t.Run(fmt.Sprint(agents), func(t *testing.T) { rounds = append(rounds, runFastRound(t, agents, 1<<30)) }))
	}
	t.Logf("%d agents: %+v", agents, rounds)
	return rounds
}

// figures returns one figure of each round.
func (rounds fastRounds) figures(of func(fastRound) float64) (all []float64) {
	for _, r := range rounds {
		all = append(all, of(r))
	}
	return all
}

// leaveRows leaves one column of the benchmark's table.
func (rounds fastRounds) leaveRows(t *testing.T, column string) {
	t.Helper()
	check := func(name string, value float64, unit, goal string) {
		require.NoError(t, row.Check(column+name, value, unit, goal))
	}
	check("time until installed", median(rounds.figures(func(r fastRound) float64 { return r.install })), "s", "")
	check("time of curl", median(rounds.figures(func(r fastRound) float64 { return r.curl })), "s", "")
	check("time against curl", median(rounds.figures(func(r fastRound) float64 { return r.install / r.curl })), "", "≤ 1.5")
	check("copies that an agent writes", slices.Max(rounds.figures(func(r fastRound) float64 { return r.written })), "", "≤ 1.1")
	check("copies that an agent holds", slices.Max(rounds.figures(func(r fastRound) float64 { return r.held })), "", "≤ 1.1")
}

// runFastRound publishes and installs a payload in a new cluster, and then lets as many curls download it.
func runFastRound(t *testing.T, agents int, size int64) (r fastRound) {
	t.Helper()
	m := harness.NewMesh(t)
	all, _ := m.Agents(m.Found(), agents, "group=fast")
	file := randomFile(m, 7, size)
	r.publish = timed(func() { m.Run("publish", file, "--name", "app", "--version", "1") })
	r.install = timed(func() {
		m.Run(harness.AllAtOnce("rollout", "create", "app", "--version", "1", "--to", "all", "--watch")...)
	})
	for id, agent := range all {
		require.Equal(t, size, harness.Must(os.Stat(m.Path(id, "artifacts", "app", "current", "app.bin"))).Size())
		r.written = max(r.written, float64(agent.Written())/float64(size))
		r.held = max(r.held, float64(m.DiskUse(id))/float64(size))
	}

	port := startNginx(m)
	r.curl = timed(func() {
		var curls errgroup.Group
		for id := range all {
			const script = `curl -sSf --cacert cert.pem --resolve localhost:$0:127.0.0.1 https://localhost:$0/app.bin | tee $1 | openssl sha256 && sync $1`
			curl := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", script, port, id+".copy")
			curl.Dir = m.Dir
			curls.Go(curl.Run)
		}
		require.NoError(t, curls.Wait())
	})
	return r
}

// startNginx serves the directory of a mesh over TLS, with the certificate cert.pem, and returns the port.
func startNginx(m *harness.Mesh) (port string) {
	t := m.T
	t.Helper()
	addr := testport.Addr(t)
	openssl := exec.CommandContext(t.Context(), "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
		"-subj", "/CN=localhost", "-keyout", m.Path("key.pem"), "-out", m.Path("cert.pem"))
	require.NoError(t, openssl.Run())
	config := fmt.Appendf(nil, `daemon off; master_process off; pid nginx.pid; events {}
		http { access_log off; client_body_temp_path .; server { listen %s ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem; root .; } }`, addr)
	require.NoError(t, os.WriteFile(m.Path("nginx.conf"), config, 0o600))
	nginx := exec.CommandContext(t.Context(), "nginx", "-p", m.Dir, "-e", "nginx.log", "-c", "nginx.conf")
	require.NoError(t, nginx.Start())
	t.Cleanup(func() { _ = nginx.Wait() })
	m.Eventually("nginx listens", func() bool {
		c, err := new(net.Dialer).DialContext(context.Background(), "tcp", addr)
		return err == nil && c.Close() == nil
	})
	_, port, _ = net.SplitHostPort(addr)
	return port
}
