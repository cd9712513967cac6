package identity

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/node/replica"
	"redflag/trust/online"
	"redflag/trust/pki"
)

// Credential contains what the CLI needs to use a cluster. The first node writes one to
// operator.json.
type Credential struct {
	Servers []string `json:"servers"`
	// Key signs the operator's requests.
	Key *api.OperatorKey `json:"key,omitempty"`
	// Token is an API token, which nodes of versions without keys have written.
	Token string `json:"token,omitempty"`
	// Authorities is the PEM bundle of the CAs that have signed the servers'
	// certificates. It is empty for plain HTTP on loopback and for a public CA.
	Authorities string `json:"authorities,omitempty"`
	// SignIn is set instead of Key in a file without a secret, whose users sign in.
	SignIn *SignIn `json:"sign_in,omitempty"`
}

// Cluster returns the ID of the credential's cluster, or "" if it has only an API token.
func (c *Credential) Cluster() string {
	switch {
	case c.Key != nil:
		return c.Key.Cluster
	case c.SignIn != nil:
		return c.SignIn.Cluster
	}
	return ""
}

// SignIn says where the users of a credential file sign in. They never learn that from a node, which could name a
// page of its own.
type SignIn struct {
	Cluster  string           `json:"cluster"`
	Provider string           `json:"provider"`
	Kind     api.ProviderKind `json:"kind"`
	Issuer   string           `json:"issuer"`
	ClientID string           `json:"client_id,omitempty"`
	// ClientSecret is for providers that demand one even of programs that cannot keep it.
	ClientSecret string   `json:"client_secret,omitempty"`
	Scopes       []string `json:"scopes,omitempty"`
	// Claims are requested for the ID token.
	Claims []string `json:"claims,omitempty"`
	// IssuerCA is that of api.Provider.
	IssuerCA string `json:"issuer_ca,omitempty"`
}

// Config is the part of a node's configuration that its identity needs.
type Config struct {
	replica.Self
	// MeshListen is the address to which the mesh port is bound.
	MeshListen string
	// APIURL is the URL of the operators' API at this node.
	APIURL string
	// APIHasOwnCA says that the cluster's own CA has signed the API's certificate.
	APIHasOwnCA bool
	// NonVoter says that the node joins without a vote.
	NonVoter bool
	// RaftTimeout is the node's heartbeat and election timeout.
	RaftTimeout time.Duration
	// Join lists mesh addresses of nodes to join. Empty starts a new cluster.
	Join []string
	// JoinToken is a registration token of kind node, needed once.
	JoinToken string
	Sockets   sockets.Network // optional
	Logger    hclog.Logger
}

// Identity is this node's key, its certificate, and the key that decrypts the cluster's
// sealed secrets. No other method may be called before Ensure has succeeded, except
// Join, FirstNodes and those whose names begin with Check.
type Identity struct {
	cfg     Config
	log     hclog.Logger
	creds   *pki.Credentials
	sealing *SealingKeys
	saved   []byte // voting.json, as last written
}

// New returns an Identity without keys. Ensure loads or creates them.
func New(cfg Config) *Identity { return &Identity{cfg: cfg, log: cfg.Logger} }

// Credentials returns this node's key and certificate. A renewal changes them in place.
func (i *Identity) Credentials() *pki.Credentials { return i.creds }

// SealingKeys returns the keys that decrypt the secrets in the replicated state. All nodes
// of the cluster have the same.
func (i *Identity) SealingKeys() *SealingKeys { return i.sealing }

// Bootstrap contains the keys of a new cluster, until CommitBootstrap writes them to the
// replicated state. After a crash before that, the next start creates new ones.
type Bootstrap struct {
	ClusterID    string
	Authorities  []byte
	authority    *pki.Authority
	founder      api.OperatorKey
	onlineKey    []byte // PKCS #8
	onlinePublic []byte // PKIX
}

// Ensure loads this node's identity from disk. If there is none, the node joins the
// configured cluster or, without one, creates the keys of a new cluster, which Ensure
// returns. Ensure replaces a certificate that expired while the node was off, or that names
// another region than the configuration.
func (i *Identity) Ensure(ctx context.Context) (*Bootstrap, error) {
	b, err := i.ensure(ctx)
	if err != nil {
		return nil, err
	}
	if i.sealing, err = LoadSealingKeys(i.cfg.Path("identity")); err != nil {
		return nil, err
	}
	if err := i.renewInvalid(); err != nil {
		return nil, err
	}
	return b, i.takeRegion()
}

func (i *Identity) ensure(ctx context.Context) (*Bootstrap, error) {
	if err := i.discardPartialBootstrap(); err != nil {
		return nil, err
	}
	creds, err := pki.LoadCredentials(i.cfg.Path("identity"))
	switch {
	case err == nil:
		i.creds = creds
		if err := i.CheckName(creds.Identity()); err != nil {
			return nil, err
		}
		return nil, nil
	case !errors.Is(err, pki.ErrNotEnrolled):
		return nil, err
	case len(i.cfg.Join) > 0:
		return nil, i.joinPatiently(ctx)
	}
	return i.bootstrap()
}

// bootstrapMark returns the path of a file that exists while a bootstrap is unfinished.
func (i *Identity) bootstrapMark() string { return i.cfg.Path("founding") }

// discardPartialBootstrap removes the files of an unfinished bootstrap. No operator has
// received a credential for that cluster.
func (i *Identity) discardPartialBootstrap() error {
	_, err := os.Stat(i.bootstrapMark())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, dir := range []string{"identity", "cluster"} {
		if err := os.RemoveAll(i.cfg.Path(dir)); err != nil {
			return fmt.Errorf("discard unfinished cluster: %w", err)
		}
	}
	// With the mark still there, the next start would delete the node's new identity.
	if err := os.Remove(i.bootstrapMark()); err != nil {
		return fmt.Errorf("discard unfinished cluster: %w", err)
	}
	return durable.SyncDir(i.cfg.DataDir)
}

// checkNoState returns an error if a node without an identity has the state of a cluster.
func (i *Identity) checkNoState() error {
	entries, _ := os.ReadDir(i.cfg.Path("cluster")) // a new node has no such directory
	if len(entries) == 0 {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%s holds the state of a cluster, but the node's certificate or key is missing in %s", i.cfg.Path("cluster"), i.cfg.Path("identity")).
		WithHint("restore cert.pem, ca.pem and key.pem from a backup, or join the cluster with an empty --data-dir; to create a new cluster, move the first directory away")
}

// bootstrap creates the keys of a new cluster and this node's identity.
func (i *Identity) bootstrap() (*Bootstrap, error) {
	// If only the identity was lost, the data directory still has the state of the
	// node's cluster. A bootstrap must not delete it.
	if err := i.checkNoState(); err != nil {
		return nil, err
	}
	if err := durable.WriteFile(i.bootstrapMark(), nil, 0o600); err != nil {
		return nil, err
	}
	now := time.Now()
	if built := BuiltAfter(); now.Before(built) {
		// The machine's clock has no battery, or a dead one. Keys dated by this clock would
		// expire as soon as a time service corrects the clock.
		i.log.Error("the clock is wrong: it is older than this program. The keys of the new cluster are valid from the date of the program on",
			"clock", now.UTC().Format(time.RFC3339), "program", built.Format(time.DateOnly), "next", "set the clock, and run a time service such as chrony")
		now = built
	}
	b := &Bootstrap{ClusterID: "rf-" + strings.ToLower(ShortID())} // a SPIFFE trust domain must be lower case
	b.founder = api.NewOperatorKey(b.ClusterID, api.Founder)
	var err error
	if b.authority, err = pki.NewAuthority(b.ClusterID, now); err != nil {
		return nil, err
	}
	b.Authorities = b.authority.CertificatePEM()
	if b.onlineKey, b.onlinePublic, err = online.NewKey(); err != nil {
		return nil, err
	}
	csr, _, err := i.newCSR()
	if err != nil {
		return nil, err
	}
	cert, err := b.authority.Sign(csr, pki.Identity{
		ClusterID: b.ClusterID, Role: pki.RoleNode, ID: i.cfg.ID, Region: i.cfg.Region,
	}, replica.CertificateLife(api.Settings{}), now)
	if err != nil {
		return nil, err
	}
	return b, i.saveIdentity(cert, b.Authorities, pki.GenerateSealingKey())
}

// newCSR returns a certificate request for this node's key, and the key's ID. It creates
// the key if there is none.
func (i *Identity) newCSR() (csr []byte, keyID string, err error) {
	if err := os.MkdirAll(i.cfg.Path("identity"), 0o700); err != nil {
		return nil, "", err
	}
	key, err := pki.LoadOrCreateKey(i.cfg.Path("identity", "key.pem"))
	if err != nil {
		return nil, "", err
	}
	if keyID, err = pki.KeyID(key.Public()); err != nil {
		return nil, "", err
	}
	csr, err = pki.NewCSR(key)
	return csr, keyID, err
}

// saveIdentity writes the node's keys and certificate. The sealing key comes first,
// because the node counts as enrolled as soon as the certificate exists.
func (i *Identity) saveIdentity(cert, authorities, sealingKey []byte) error {
	if err := durable.WriteFile(i.cfg.Path("identity", currentSealingKey), sealingKey, 0o600); err != nil {
		return err
	}
	if err := pki.SaveCredentials(i.cfg.Path("identity"), cert, authorities); err != nil {
		return err
	}
	creds, err := pki.LoadCredentials(i.cfg.Path("identity"))
	i.creds = creds
	return err
}

// CommitBootstrap writes the keys of the new cluster to its log, and the credential of the
// first operator to operator.json.
func (i *Identity) CommitBootstrap(ctx context.Context, r *replica.Replica, b *Bootstrap) error {
	caKey, err := b.authority.MarshalKey()
	if err != nil {
		return err
	}
	sealer, err := i.sealing.Sealer("")
	if err != nil {
		return err
	}
	sealedCA, err := sealer.Seal(caKey, replica.SealCA)
	if err != nil {
		return err
	}
	sealedOnline, err := sealer.Seal(b.onlineKey, replica.SealOnline)
	if err != nil {
		return err
	}
	_, err = r.Propose(ctx, state.TypeInitCluster, state.InitCluster{
		ClusterID: b.ClusterID, Authorities: b.Authorities, SealedCAKey: sealedCA,
		SealedOnlineKey: sealedOnline, OnlineKeyPublic: b.onlinePublic,
		FounderKey: b.founder.Public(), Level: state.Level,
	})
	if err != nil {
		return fmt.Errorf("commit new cluster: %w", err)
	}
	_, keyID, err := i.newCSR()
	if err != nil {
		return err
	}
	_, err = r.Propose(ctx, state.TypePutNode, state.PutNode{
		Node: api.Node{ID: i.cfg.ID, Region: i.cfg.Region, MeshAddr: i.cfg.MeshAddr, KeyID: keyID},
	})
	if err != nil {
		return fmt.Errorf("commit first node: %w", err)
	}
	if err := i.writeCredential(Credential{Key: &b.founder}, b.Authorities); err != nil {
		return err
	}
	i.log.Info("cluster bootstrapped", "cluster", b.ClusterID, "credential", i.cfg.Path("operator.json"))
	return os.Remove(i.bootstrapMark())
}

// writeCredential writes operator.json for this node's API. authorities are the CAs of the
// cluster.
func (i *Identity) writeCredential(cred Credential, authorities []byte) error {
	cred.Servers, cred.Authorities = []string{i.cfg.APIURL}, ""
	if i.cfg.APIHasOwnCA {
		cred.Authorities = string(authorities)
	}
	out, err := json.MarshalIndent(cred, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(i.cfg.Path("operator.json"), append(out, '\n'), 0o600)
}

// UpdateCredential writes the present address of the API to operator.json, if that file
// exists and has another one: an operator has changed --api-listen since it was written.
func (i *Identity) UpdateCredential() error {
	b, err := os.ReadFile(i.cfg.Path("operator.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the operator's credential: %w", err)
	}
	var cred Credential
	if err := json.Unmarshal(b, &cred); err != nil {
		i.log.Warn("operator.json is damaged", telemetry.KeyError, err.Error())
		return nil
	}
	if slices.Contains(cred.Servers, i.cfg.APIURL) {
		return nil
	}
	i.log.Info("address of the API in operator.json updated", "api", i.cfg.APIURL)
	return i.writeCredential(cred, i.creds.Authorities())
}

// AuthorityKey returns the public key of the first certificate of a PEM bundle.
func AuthorityKey(bundle []byte) (ed25519.PublicKey, error) {
	block, _ := pem.Decode(bundle)
	if block == nil {
		return nil, errors.New("the CA bundle holds no certificate")
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("parse CA certificate: %w", err)
	}
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("the CA key is of type %T", cert.PublicKey)
	}
	return key, nil
}

// ShortID returns a random ID of 16 letters and digits.
func ShortID() string {
	id := ulid.Make().String()
	return id[len(id)-16:]
}
