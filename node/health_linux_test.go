package node

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry/logstore"
	"redflag/internal/testing/tier"
	"redflag/trust/pki"
)

// mount mounts a small file system on dir. Pass the running node to the returned function, so
// that the test unmounts it after the node has stopped.
func mount(t *testing.T, dir, size string) (ends func(r *running)) {
	t.Helper()
	tier.Root(t)
	require.NoError(t, os.MkdirAll(dir, 0o700))
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size="+size); err != nil {
		tier.Missing(t, "no file system can be mounted here: "+err.Error())
	}
	return func(r *running) {
		t.Cleanup(func() { // after the node: clean-ups run last in, first out
			r.stop()
			require.NoError(t, unix.Unmount(dir, 0))
		})
	}
}

// The disk of the log store fills up, and is freed again.
func TestHealthSeesALogThatCannotBeKept(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	logs := filepath.Join(dir, "logs")
	ends := mount(t, logs, "8m")
	r := startWith(t, func(c *Config) { c.DataDir = dir })
	ends(r)
	r.becomes("logs", api.StatusOK)
	free, _, err := durable.DiskSpace(logs)
	require.NoError(t, err)
	filler := filepath.Join(logs, "filler")
	require.NoError(t, os.WriteFile(filler, make([]byte, free), 0o600))
	first := uint64(1)
	add := func() error {
		b := logstore.Batch{Source: "a1", Spool: "s1", First: first}
		for range 100 {
			b.Lines = append(b.Lines, fmt.Appendf(nil, `{"@message":"%s"}`, strings.Repeat("word ", 200)))
		}
		err := r.node.logs.Add(t.Context(), b)
		if err == nil {
			first += 100
		}
		return err
	}
	require.True(t, eventually(func() bool { return add() != nil }), "a full disk takes no lines")
	r.says("logs", api.StatusWarn, "lines cannot be kept")
	require.NoError(t, os.Remove(filler))
	require.NoError(t, add(), "the agent sends the lines again, because no node has confirmed them")
	r.becomes("logs", api.StatusOK)
}

// The disk of the data directory fills up, and is freed again.
func TestHealthSeesAFullDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	ends := mount(t, dir, "256m")
	r := startWith(t, func(c *Config) { c.DataDir = filepath.Join(dir, "node") })
	ends(r)
	r.set(map[api.SettingKey]string{api.SettingHealthDiskFree: "16MiB"})
	r.becomes("disk", api.StatusOK)
	filler := filepath.Join(dir, "filler")
	fill := func(leave int64) {
		free, _, err := durable.DiskSpace(dir)
		require.NoError(t, err)
		f, err := os.Create(filler)
		require.NoError(t, err)
		defer f.Close()
		block := make([]byte, 1<<20)
		for ; free > leave; free -= int64(len(block)) {
			_, err := f.Write(block)
			require.NoError(t, err)
		}
	}
	fill(40 << 20)
	r.becomes("disk", api.StatusWarn)
	require.NoError(t, os.Remove(filler))
	fill(8 << 20)
	r.becomes("disk", api.StatusCritical)
	require.False(t, r.node.health.Report().Serving)
	require.NoError(t, os.Remove(filler))
	r.becomes("disk", api.StatusOK)
	require.True(t, r.node.health.Report().Serving)
}

// The node's certificate expires, because the disk is full and the node cannot save the next
// one. When there is space again, the node renews the certificate.
func TestHealthSeesACertificateThatCannotBeRenewed(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	identity := filepath.Join(dir, "identity")
	ends := mount(t, identity, "1m")
	r := startWith(t, func(c *Config) { c.DataDir = dir })
	ends(r)
	r.becomes("certificates", api.StatusOK)
	r.set(map[api.SettingKey]string{api.SettingCertificateLife: "10s"}) // the next one's
	csr, err := r.node.identity.Credentials().CSR()
	require.NoError(t, err)
	cert, _, err := r.node.members.Certify(csr, pki.RoleNode, r.node.cfg.ID, r.node.cfg.Region)
	require.NoError(t, err)
	require.NoError(t, r.node.identity.Credentials().Renew(cert, nil))
	stranger := func() error {
		c := r.stranger()
		return c.Do(t.Context(), http.MethodGet, "/v1/health", nil, nil)
	}
	require.NoError(t, stranger())

	free, _, err := durable.DiskSpace(identity)
	require.NoError(t, err)
	filler := filepath.Join(identity, "filler")
	require.NoError(t, os.WriteFile(filler, make([]byte, free), 0o600))
	c := r.becomes("certificates", api.StatusCritical)
	require.Contains(t, c.Detail, "this node's certificate expired on")
	require.ErrorContains(t, stranger(), "expired", "no machine accepts the certificate")

	require.NoError(t, os.Remove(filler))
	r.becomes("certificates", api.StatusOK)
	require.True(t, eventually(func() bool { return stranger() == nil }), "it has a certificate again")
	require.True(t, r.node.health.Report().Serving)
}
