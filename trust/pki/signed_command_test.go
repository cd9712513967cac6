package pki

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestVerifyCommand(t *testing.T) {
	a, now := newAuthorityFor(t, "c1"), time.Now()
	node, agent := enrol(t, a, RoleNode), enrol(t, a, RoleAgent)
	cmd := api.Command{ID: "r1:agent1", AgentID: "agent1", Kind: api.KindInstall}
	order, err := node.SignCommand(cmd, now)
	require.NoError(t, err)
	got, by, err := agent.VerifyCommand(order, now)
	require.NoError(t, err)
	require.Equal(t, []string{cmd.ID, "node1"}, []string{got.ID, by.ID})

	_, err = agent.SignCommand(cmd, now)
	require.Error(t, err, "an agent gives no orders")
	_, _, err = agent.VerifyCommand(order, now.Add(api.SignedCommandLife+time.Second))
	require.ErrorIs(t, err, ErrSignedCommand)
	_, _, err = agent.VerifyCommand(order, now.Add(-clockSkew-time.Second))
	require.ErrorIs(t, err, ErrSignedCommand)
	changed := *order
	changed.Payload = bytes.Replace(order.Payload, []byte(cmd.ID), []byte("r2:agent1"), 1)
	_, _, err = agent.VerifyCommand(&changed, now)
	require.ErrorContains(t, err, "its signature is wrong")
	stranger := enrol(t, newAuthorityFor(t, "c1"), RoleNode)
	forged, err := stranger.SignCommand(cmd, now)
	require.NoError(t, err)
	_, _, err = agent.VerifyCommand(forged, now)
	require.ErrorIs(t, err, ErrSignedCommand, "another authority of the same name")
	agent.SetRevoked(func(keyID string) bool { return keyID == node.KeyID() })
	_, _, err = agent.VerifyCommand(order, now)
	require.ErrorIs(t, err, ErrSignedCommand, "a revoked node")
}

// FuzzVerifyCommand checks that every accepted command was signed by the node.
func FuzzVerifyCommand(f *testing.F) {
	a, now := newAuthorityFor(f, "c1"), time.Now()
	node, agent := enrol(f, a, RoleNode), enrol(f, a, RoleAgent)
	genuine, err := node.SignCommand(api.Command{ID: "r1:agent1", AgentID: "agent1"}, now)
	require.NoError(f, err)
	f.Add(genuine.Payload, genuine.Certificate, genuine.Signature)
	f.Add(genuine.Payload, agent.CertificatePEM(), genuine.Signature)
	f.Add([]byte("{}"), []byte("-----BEGIN CERTIFICATE-----\n-----END CERTIFICATE-----\n"), []byte{})
	f.Fuzz(func(t *testing.T, payload, certificate, signature []byte) {
		_, by, err := agent.VerifyCommand(&api.SignedCommand{Payload: payload, Certificate: certificate, Signature: signature}, now)
		if err != nil {
			require.ErrorIs(t, err, ErrSignedCommand)
			return
		}
		require.Equal(t, "node1", by.ID)
		require.Equal(t, genuine.Payload, payload)
	})
}
