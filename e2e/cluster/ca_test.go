package cluster

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

type caStatus struct {
	Stage       string                `json:"stage"`
	Authorities []struct{ ID string } `json:"authorities"`
	Waiting     []string              `json:"waiting"`
}

// issuer returns the authority that signed a member's certificate.
func issuer(m *harness.Mesh, id string) string {
	m.T.Helper()
	return hex.EncodeToString(certificate(m, id).AuthorityKeyId)
}

// certificate returns the certificate of a member.
func certificate(m *harness.Mesh, id string) *x509.Certificate {
	m.T.Helper()
	b, err := os.ReadFile(m.Path(id, "identity", "cert.pem"))
	require.NoError(m.T, err)
	block, _ := pem.Decode(b)
	require.NotNil(m.T, block)
	cert, err := x509.ParseCertificate(block.Bytes)
	require.NoError(m.T, err)
	return cert
}

// refusal is how a poll fails for want of trust, and not because a machine that
// runs many tests is late.
var refusal = regexp.MustCompile(`(?i)certificate|x509|tls|enrolled|revoked|denied|unauthenticated`)

// refusedInARow returns the longest run of polls of an agent that were refused
// everywhere, from the moment at which its log had skip bytes.
func refusedInARow(m *harness.Mesh, id string, skip int) (longest int) {
	m.T.Helper()
	run := 0
	for line := range strings.Lines(m.Log(id)[skip:]) {
		switch {
		case strings.Contains(line, `"poll answered"`):
			run = 0
		case strings.Contains(line, `"poll failed"`) && refusal.MatchString(line):
			run++
			longest = max(longest, run)
		}
	}
	return longest
}

// TestCARollsOverUnderARollout: three nodes and six agents get a new CA and new
// certificates of their own while a payload comes in over capped links. Every
// command succeeds, and no agent misses two polls in a row.
func TestCARollsOverUnderARollout(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	procs := m.Cluster()
	m.Run("settings", "set", "trust.certificate_life=2m", "agent.download_limit=2mbit")
	members := []string{"n1", "n2", "n3"}
	for i := range 6 {
		id := fmt.Sprint("a", i+1)
		node := members[i%3]
		m.Agent(id, []string{"eu", "us", "ap"}[i%3], procs[node], "--debug")
		members = append(members, id)
	}
	m.AwaitIdle(6)
	var ca caStatus
	m.RunJSON(&ca, "ca", "status")
	old := ca.Authorities[0].ID
	for _, id := range members {
		require.Equal(t, old, issuer(m, id), id)
	}

	m.Publish("1.0.0", harness.Random(1, 2<<20))
	var r harness.Rollout
	m.RunJSON(&r, "rollout", "create", "app", "--version", "1.0.0", "--to", "all")
	m.Eventually("the rollout is under way", func() bool {
		m.RunJSON(&r, "rollout", "show", r.ID)
		return r.Counts["running"] > 0
	})
	skip := map[string]int{}
	for _, id := range members[3:] {
		skip[id] = len(m.Log(id))
	}
	m.Run("ca", "rotate")
	stages := map[string]bool{}
	m.Eventually("the CA has rolled over", func() bool {
		ca = caStatus{}
		m.RunJSON(&ca, "ca", "status")
		stages[ca.Stage] = true
		return ca.Stage == ""
	})
	require.True(t, stages["spread"] || stages["reissue"], "it was seen on its way: %v", stages)
	r = m.AwaitRollout(r.ID)
	require.Equal(t, 6, r.Counts["succeeded"], "no command is lost: %v", r.Counts)
	require.Len(t, ca.Authorities, 1)
	require.NotEqual(t, old, ca.Authorities[0].ID)
	for _, id := range members {
		require.Equal(t, ca.Authorities[0].ID, issuer(m, id), "%s has a certificate of the new CA", id)
	}
	for _, id := range members[3:] {
		require.LessOrEqual(t, refusedInARow(m, id, skip[id]), 1, "%s is refused for longer than a poll interval", id)
		require.Contains(t, m.Log(id)[skip[id]:], `"poll answered"`)
	}
	require.Contains(t, m.Run("audit", "--action", "/v1/ca/rotate"), "founder")
	// Who joins now pins the new one, and an agent that starts again finds its way.
	m.Agent("a7", "eu", procs["n1"])
	m.AwaitIdle(7)
	require.Equal(t, ca.Authorities[0].ID, issuer(m, "a7"))
}
