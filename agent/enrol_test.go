package agent

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/trust"
	"redflag/trust/pki"
)

func TestEnrolmentRefusals(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	other := newCluster(t)
	token := pki.RegistrationToken{ID: "t-1", Secret: secret, CA: c.authority.PublicKey()}
	rootFile := func(root []byte) string {
		path := filepath.Join(t.TempDir(), "root.json")
		require.NoError(t, os.WriteFile(path, root, 0o600))
		return path
	}
	for name, tc := range map[string]struct {
		change func(cfg *Config)
		want   string
	}{
		"no token":    {func(cfg *Config) { cfg.Token = "" }, "no token is configured"},
		"no region":   {func(cfg *Config) { cfg.Region = "" }, "no region is configured"},
		"no node":     {func(cfg *Config) { cfg.Nodes = nil }, "no node is configured"},
		"broken text": {func(cfg *Config) { cfg.Token = cfg.Token[:40] }, "enrolment token"},
		"no pin":      {func(cfg *Config) { cfg.Token = token.Encode() }, "pins no TUF root"},
		"wrong secret": {func(cfg *Config) {
			wrong := token
			wrong.Secret, wrong.RootHash = "guess", trust.RootHash(c.repo.Root())
			cfg.Token = wrong.Encode()
		}, "the token is not valid"},
		"wrong pin": {func(cfg *Config) {
			wrong := token
			wrong.RootHash = trust.RootHash(other.repo.Root())
			cfg.Token = wrong.Encode()
		}, "the token pins"},
		"file against token": {func(cfg *Config) { cfg.RootFile = rootFile(other.repo.Root()) }, "the token pins"},
		"no root at all":     {func(cfg *Config) { cfg.RootFile = rootFile([]byte("{}")) }, "root"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := c.config()
			tc.change(&cfg)
			a, err := New(cfg)
			require.NoError(t, err)
			err = a.Run(t.Context())
			require.ErrorContains(t, err, tc.want)
			require.NotEqual(t, api.CodeInternal, api.CodeOf(err))
			require.NotContains(t, err.Error(), secret)
			require.NoFileExists(t, filepath.Join(cfg.DataDir, "identity", "cert.pem"))
		})
	}
}

func TestEnrolmentWaitsForANode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	cfg := c.config()
	stranger := newCluster(t).node("n1", "eu") // the token names another certificate authority
	cfg.Nodes = []string{stranger.addr.Addr}
	a, err := New(cfg)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	require.NoError(t, a.Run(ctx), "the end was asked for")
	require.Zero(t, stranger.c.enrolled, "an unknown node does not get the secret")
}

func TestEnrolledNameHolds(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	cfg := c.config()
	stop := start(t, cfg)
	require.Eventually(t, func() bool { return c.count() > 0 }, testwait.Patience, time.Millisecond)
	stop()
	cfg.ID = "a2"
	a, err := New(cfg)
	require.NoError(t, err)
	require.ErrorContains(t, a.Run(t.Context()), "is enrolled as a1")
	cfg.ID, cfg.Region = "", "us"
	a, err = New(cfg)
	require.NoError(t, err)
	require.ErrorContains(t, a.Run(t.Context()), "is enrolled as a1 in eu, not as a1 in us")
}

// Nodes do not accept a certificate before it is valid. The agent gets another one.
func TestCertificateOfAClockThatWasAhead(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.node("n1", "eu")
	c.ahead = 24 * time.Hour
	start(t, c.config())
	require.Eventually(t, func() bool { return c.count() > 1 }, testwait.Patience, time.Millisecond)
	c.mu.Lock()
	defer c.mu.Unlock()
	require.Equal(t, 1, c.renewed)
}

func TestConfigValidate(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"no directory":  func(c *Config) { c.DataDir = "" },
		"bad id":        func(c *Config) { c.ID = "../x" },
		"bad region":    func(c *Config) { c.Region = "eu west" },
		"bad label":     func(c *Config) { c.Labels = map[string]string{"a b": "c"} },
		"bad node":      func(c *Config) { c.Nodes = []string{"localhost"} },
		"no host":       func(c *Config) { c.Nodes = []string{":7420"} },
		"bad address":   func(c *Config) { c.SwarmAddr = "7420" },
		"negative rate": func(c *Config) { c.UploadLimit = -1 },
	} {
		cfg := Config{DataDir: "x", ID: "a1", Region: "eu", Nodes: []string{"localhost:7420"}}
		require.NoError(t, cfg.Validate())
		change(&cfg)
		_, err := New(cfg)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), name)
		require.ErrorContains(t, err, "(", name+": it says what to do")
	}
}

// The nodes list an address that the machine cannot reach. It knows them by one that a router forwards.
func TestForwardedAddressIsRemembered(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	n := c.node("n1", "eu")
	cfg := c.config()
	closed := testport.Addr(t)
	c.set(func() { n.addr.Addr = closed })
	a, err := New(cfg)
	require.NoError(t, err)
	_, _, err = a.Enrol(t.Context())
	require.NoError(t, err)

	start(t, Config{DataDir: cfg.DataDir, SwarmAddr: cfg.SwarmAddr})
	require.Eventually(t, func() bool { return c.count() > 0 }, testwait.Patience, 10*time.Millisecond)
	require.NoError(t, os.WriteFile(filepath.Join(cfg.DataDir, fileProve), []byte("{}"), 0o600))
	require.NoError(t, Prove(t.Context(), Config{DataDir: cfg.DataDir}), "a new binary is tested without flags")
}
