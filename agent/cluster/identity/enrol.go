// Package identity owns who this machine is and whom it trusts: its key and certificate,
// the CA bundle, the revocation list, the pinned TUF root, its labels, and the lower
// bound of its clock. It must never let the private key leave the machine, and never
// believe a node without a signature.
package identity

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/internal/base/textfile"
	"redflag/internal/net/sockets"
	"redflag/trust"
	"redflag/trust/pki"
)

const (
	enrolRetryBase  = time.Second
	enrolRetryLimit = time.Minute
)

// Retrying is the log message of each attempt to enrol that no node has answered.
const Retrying = "no node answered, enrolment will be retried"

// Config describes a machine and how it joins the cluster. After the first start DataDir
// is enough.
type Config struct {
	DataDir string
	// ID names the agent; the default is the host name.
	ID     string
	Region string
	Labels map[string]string
	// Nodes are the addresses (host:port) of nodes to enrol at.
	Nodes []string
	// Token is the registration token. RootFile is a TUF root.json, which replaces the
	// root hash in the token.
	Token    string
	RootFile string
	Sockets  sockets.Network // optional
	Logger   hclog.Logger
}

// Open returns the machine's credentials. It enrols the machine first if necessary.
func Open(ctx context.Context, cfg Config) (*pki.Credentials, error) {
	creds, err := Load(cfg.DataDir)
	if errors.Is(err, pki.ErrNotEnrolled) {
		if err := cfg.enrol(ctx); err != nil {
			return nil, fmt.Errorf("enrol: %w", err)
		}
		creds, err = Load(cfg.DataDir)
	}
	if err != nil {
		return nil, err
	}
	return creds, cfg.matches(creds.Identity())
}

// Load returns the credentials of a machine that is already enrolled.
func Load(dataDir string) (*pki.Credentials, error) {
	return pki.LoadCredentials(dir(dataDir))
}

func dir(dataDir string) string { return filepath.Join(dataDir, "identity") }

// validate checks the settings that only the first start needs.
func (c *Config) validate() error {
	switch {
	case c.Token == "":
		return api.Errorf(api.CodeInvalid, "this machine is not enrolled and no token is configured").
			WithHint("pass --token; make one with: redflag token create")
	case c.Region == "":
		return api.Errorf(api.CodeInvalid, "no region is configured").WithHint("pass --region, such as eu-west")
	case len(c.Nodes) == 0:
		return api.Errorf(api.CodeInvalid, "no node is configured").WithHint("pass --node host:port of a node's mesh listener")
	}
	return nil
}

// enrolmentID returns the configured ID or the host name.
func (c *Config) enrolmentID() (string, error) {
	if c.ID != "" {
		return c.ID, nil
	}
	host, err := os.Hostname()
	if err != nil || !api.ValidID(host) {
		return "", api.Errorf(api.CodeInvalid, "the host name is not a valid agent id").WithHint("pass --id")
	}
	return host, nil
}

// matches returns an error if the machine is enrolled with another ID or region.
func (c *Config) matches(id pki.Identity) error {
	if (c.ID == "" || c.ID == id.ID) && (c.Region == "" || c.Region == id.Region) {
		return nil
	}
	if left, err := readLeft(dir(c.DataDir)); err != nil || (left == c.Region && (c.ID == "" || c.ID == id.ID)) {
		c.Logger.Info("an operator has moved the agent to another region than the configured one", telemetry.KeyRegion, id.Region, "configured", c.Region)
		return err
	}
	return api.Errorf(api.CodeConflict, "%s is enrolled as %s in %s, not as %s in %s", c.DataDir, id.ID, id.Region, cmp.Or(c.ID, id.ID), cmp.Or(c.Region, id.Region)).
		WithHint("set id and region back; an operator changes the region with redflag agents move %s REGION; or, to change both, run redflag agents revoke %s, stop the agent, run redflag agent reset-identity --data-dir %s, "+
			"and start it with a new --token and an --id that no agent has had", id.ID, id.ID, c.DataDir)
}

// enrol joins the cluster. It checks everything before it spends the token, and stores
// the certificate last, because the certificate marks the machine as enrolled.
func (c *Config) enrol(ctx context.Context) error {
	if err := c.validate(); err != nil {
		return err
	}
	token, err := pki.ParseRegistrationToken(c.Token)
	if err != nil {
		return err
	}
	pin, root, err := c.rootPin(token)
	if err != nil {
		return err
	}
	req, err := c.newRequest(token)
	if err != nil {
		return err
	}
	resp, err := c.requestEnrolment(ctx, token, req)
	if err != nil {
		return err
	}
	if len(resp.Root) > 0 && trust.RootHash(resp.Root) == pin {
		root = resp.Root
	} else if len(resp.Root) > 0 && root == nil {
		return api.Errorf(api.CodeDenied, "the cluster's TUF root has hash %s, the token pins %s", trust.RootHash(resp.Root), pin).
			WithHint("make a new token; if the hash still differs, do not trust this cluster")
	}
	if err := NewTargets(c.DataDir, nil, nil).pinRoot(pin, root); err != nil {
		return fmt.Errorf("pin root: %w", err)
	}
	if err := (nodes.LastPoll{Nodes: resp.Nodes}).Save(c.DataDir); err != nil {
		return err
	}
	if err := nodes.RememberUnlisted(c.DataDir, c.Nodes); err != nil {
		return err
	}
	if err := api.CheckLabels(resp.Labels); err != nil { // scripts that run as root get them
		return fmt.Errorf("the node has sent labels that are not valid: %w", err)
	}
	if err := saveLabels(c.DataDir, resp.Labels); err != nil {
		return err
	}
	if resp.Region != "" && resp.Region != c.Region { // the agent is enrolling again after an operator moved it
		if err := saveLeft(dir(c.DataDir), c.Region); err != nil {
			return err
		}
	}
	if err := pki.SaveCredentials(dir(c.DataDir), resp.Certificate, resp.Authorities); err != nil {
		return err
	}
	c.Logger.Info("agent enrolled", telemetry.KeyAgent, req.AgentID, telemetry.KeyRegion, req.Region, "cluster", resp.ClusterID)
	return nil
}

// rootPin returns the hash that the TUF root must have, and the root itself if the
// operator has put it on this machine. There is no enrolment without such a hash: a node
// could otherwise present any root.
func (c *Config) rootPin(token pki.RegistrationToken) (pin string, root []byte, err error) {
	if c.RootFile == "" {
		if token.RootHash == "" {
			return "", nil, api.Errorf(api.CodeInvalid, "the token pins no TUF root").
				WithHint("make the token after redflag keys init, or pass --root with the operator's root.json")
		}
		return token.RootHash, nil, nil
	}
	root, err = textfile.Read(c.RootFile, trust.MaxRootLength)
	if err != nil {
		return "", nil, api.Errorf(api.CodeInvalid, "read root file: %v", err).WithHint("--root names a TUF root.json")
	}
	if err := trust.CheckRootUpdate(nil, root); err != nil {
		return "", nil, api.Errorf(api.CodeInvalid, "root file %s: %v", c.RootFile, err).WithHint("--root names a TUF root.json")
	}
	pin = trust.RootHash(root)
	if token.RootHash != "" && token.RootHash != pin {
		return "", nil, api.Errorf(api.CodeInvalid, "the root file has hash %s, the token pins %s", pin, token.RootHash).
			WithHint("one of them is from another cluster or out of date")
	}
	return pin, root, nil
}

func (c *Config) newRequest(token pki.RegistrationToken) (*api.EnrolAgentRequest, error) {
	id, err := c.enrolmentID()
	if err != nil {
		return nil, err
	}
	folder := dir(c.DataDir)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, fmt.Errorf("create identity directory: %w", err)
	}
	key, err := pki.LoadOrCreateKey(filepath.Join(folder, pki.KeyFile))
	if err != nil {
		return nil, err
	}
	csr, err := pki.NewCSR(key)
	if err != nil {
		return nil, err
	}
	labels := map[string]string{api.LabelArch: runtime.GOARCH}
	maps.Copy(labels, c.Labels)
	return &api.EnrolAgentRequest{
		TokenID: token.ID, Secret: token.Secret, AgentID: id,
		Region: c.Region, Labels: labels, CSR: csr, Machine: MachineID(),
	}, nil
}

// anchoredTLS returns the configuration for calls without a certificate to the nodes of a CA.
func anchoredTLS(ca ed25519.PublicKey) (*tls.Config, error) {
	roots, err := pki.TrustAnchor(ca)
	return &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots, ServerName: pki.NodeServerName, NextProtos: []string{pki.ALPNHTTP}}, err
}

// requestEnrolment tries the configured nodes until one answers. Repeating the request is
// harmless, because the same key gets the same answer.
func (c *Config) requestEnrolment(ctx context.Context, token pki.RegistrationToken, req *api.EnrolAgentRequest) (*api.EnrolAgentResponse, error) {
	conf, err := anchoredTLS(token.CA)
	if err != nil {
		return nil, err
	}
	list := nodes.NewList(c.Region, c.Nodes, nil)
	list.Sockets = c.Sockets
	m := nodes.NewClient(list, func(string) *tls.Config { return conf }, c.Logger)
	defer m.Close()
	ctx = api.WithCorrelation(ctx, "")
	wait := backoff.Backoff{Base: enrolRetryBase, Limit: enrolRetryLimit}
	for {
		resp := &api.EnrolAgentResponse{}
		err := m.Try(ctx, nodes.OtherNodeMayHelp, func(ctx context.Context, _ api.NodeAddr, client *api.Client) error {
			client.OnWarning = func(text string) { c.Logger.Warn("enrolled with a warning", "warning", text) }
			return client.Do(ctx, http.MethodPost, "/v1/enrol/agent", req, resp)
		})
		if err == nil || !nodes.OtherNodeMayHelp(err) {
			return resp, err
		}
		pauseFor := wait.Next()
		telemetry.For(ctx, c.Logger).Warn(Retrying, telemetry.KeyError, err, "wait", pauseFor.Round(time.Millisecond).String())
		if !backoff.Sleep(ctx, pauseFor) {
			return nil, ctx.Err()
		}
	}
}
