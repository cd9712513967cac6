package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"redflag/api"
)

// commandDomain separates signatures of commands from other signatures with the same
// key, such as those of TLS.
const commandDomain = "redflag-order/1\x00"

// maxSignedCommand is the largest payload of a signed command, in bytes.
const maxSignedCommand = 128 << 10

// ErrSignedCommand means that a command was not signed for this agent by a node of the
// cluster, or is not valid now.
var ErrSignedCommand = errors.New("the order is refused")

// ErrCommandTime is the ErrSignedCommand for a command outside its validity period: the clock of the node
// or of this machine is wrong.
var ErrCommandTime = errors.New("the clocks of this machine and of the node differ")

// SignCommand signs a command for an agent with this node's key. The signature proves
// which node issued the command, and the commands of a revoked node are refused.
func (c *Credentials) SignCommand(cmd api.Command, now time.Time) (*api.SignedCommand, error) {
	m := c.current.Load()
	if m.identity.Role != RoleNode {
		return nil, errors.New("sign order: only nodes can")
	}
	cmd.Order = nil
	payload, err := json.Marshal(api.SignedCommandBody{
		Agent: cmd.AgentID, Command: cmd, NotBefore: now.UTC(), NotAfter: now.Add(api.SignedCommandLife).UTC(),
	})
	if err != nil {
		return nil, fmt.Errorf("sign order: %w", err)
	}
	key := m.certificate.PrivateKey.(ed25519.PrivateKey)
	return &api.SignedCommand{
		Payload: payload, Certificate: certPEM(m.certificate.Leaf.Raw),
		Signature: ed25519.Sign(key, append([]byte(commandDomain), payload...)),
	}, nil
}

// Sign signs a text with this member's key, and returns the public key (PKIX DER). The text must
// begin with its purpose, so that it cannot be mistaken for any other signed text.
func (c *Credentials) Sign(text []byte) (publicKey, signature []byte) {
	key := c.current.Load().certificate.PrivateKey.(ed25519.PrivateKey)
	publicKey, _ = x509.MarshalPKIXPublicKey(key.Public()) // cannot fail for an Ed25519 key
	return publicKey, ed25519.Sign(key, text)
}

// VerifyCommand returns the command and the node that signed it, if it was signed for
// this agent and is valid now. Otherwise it returns ErrSignedCommand.
func (c *Credentials) VerifyCommand(o *api.SignedCommand, now time.Time) (api.Command, Identity, error) {
	cmd, by, err := c.verifyCommand(o, now)
	if err != nil {
		return api.Command{}, by, fmt.Errorf("%w: %w", ErrSignedCommand, err)
	}
	return cmd, by, nil
}

func (c *Credentials) verifyCommand(o *api.SignedCommand, now time.Time) (api.Command, Identity, error) {
	if o == nil {
		return api.Command{}, Identity{}, errors.New("it is not signed")
	}
	if len(o.Payload) > maxSignedCommand {
		return api.Command{}, Identity{}, fmt.Errorf("it has %d bytes, more than %d", len(o.Payload), maxSignedCommand)
	}
	m := c.current.Load()
	key, by, err := c.nodeKey(m, o.Certificate, now)
	if err != nil {
		return api.Command{}, by, err
	}
	if !ed25519.Verify(key, append([]byte(commandDomain), o.Payload...), o.Signature) {
		return api.Command{}, by, errors.New("its signature is wrong")
	}
	var body api.SignedCommandBody
	if err := json.Unmarshal(o.Payload, &body); err != nil {
		return api.Command{}, by, errors.New("it is malformed")
	}
	switch {
	case body.Agent != m.identity.ID || body.Command.AgentID != m.identity.ID:
		return api.Command{}, by, fmt.Errorf("it is for agent %.160q", body.Agent)
	case now.Add(clockSkew).Before(body.NotBefore):
		return api.Command{}, by, fmt.Errorf("%w: it is not valid before %s", ErrCommandTime, body.NotBefore.Format(time.RFC3339))
	case now.After(body.NotAfter) || body.NotAfter.Sub(body.NotBefore) > api.SignedCommandLife:
		return api.Command{}, by, fmt.Errorf("%w: it expired at %s", ErrCommandTime, body.NotAfter.Format(time.RFC3339))
	}
	return body.Command, by, nil
}

// nodeKey verifies the certificate of a node and returns its public key.
func (c *Credentials) nodeKey(m *material, text []byte, now time.Time) (ed25519.PublicKey, Identity, error) {
	certs, err := parseCertificates(text)
	if err != nil {
		return nil, Identity{}, err
	}
	leaf := certs[0]
	id, err := identityOfCert(leaf)
	if err != nil {
		return nil, Identity{}, err
	}
	if id.Role != RoleNode || id.ClusterID != m.identity.ClusterID {
		return nil, id, fmt.Errorf("%s is not a node of this cluster", id)
	}
	_, err = leaf.Verify(x509.VerifyOptions{Roots: m.roots, CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	if err != nil {
		return nil, id, fmt.Errorf("the certificate of %s: %w", id, err)
	}
	if err := c.checkRevoked(leaf); err != nil {
		return nil, id, err
	}
	key, ok := leaf.PublicKey.(ed25519.PublicKey)
	if !ok {
		return nil, id, errors.New("the certificate's key is not Ed25519")
	}
	return key, id, nil
}
