package node

import (
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/node/identity"
)

// Config is the configuration of one node, from its flags and its configuration file.
// Everything that can change while the node runs is a replicated setting instead.
type Config struct {
	// ID names the node in the cluster; the host name by default.
	ID string
	// Region is the node's region. Agents of the same region prefer this node.
	Region string
	// DataDir is the directory of all files of the node.
	DataDir string
	// MeshListen is the host:port of the mesh port, for nodes and agents. With port 0 the
	// system chooses one.
	MeshListen string
	// MeshAdvertise is the host:port at which other machines reach the mesh port,
	// MeshListen by default.
	MeshAdvertise string
	// APIListen is the host:port of the operators' listener: plain HTTP on
	// loopback only, HTTPS anywhere else.
	APIListen string
	// APINames are the DNS names under which a reverse proxy forwards requests to an
	// operators' listener on loopback. Without TLS the node refuses all others.
	APINames []string
	// APICert and APIKey are PEM files for the operators' listener. By default it uses a
	// certificate that the cluster's own CA has signed.
	APICert, APIKey string
	// PlainListen is the host:port for standard BitTorrent clients, which are served while
	// the setting swarm.plain is on. If it is empty, they are never served.
	PlainListen string
	// Join lists mesh addresses of nodes of the cluster to join. If it is empty, the node
	// bootstraps a new cluster. A node that lists only itself neither joins nor bootstraps.
	Join []string
	// JoinToken is a registration token of the kind node. It is needed for the first start.
	JoinToken string
	// NonVoter says that the node replicates the state and answers polls, but does not
	// vote. The first node of a cluster must vote.
	NonVoter bool
	// Network is NetworkLAN or NetworkWAN. It selects the default of RaftTimeout.
	Network string
	// RaftTimeout is the heartbeat and election timeout: at least ten times
	// the longest round trip between voters. 0 selects the default for Network.
	RaftTimeout time.Duration
	// Debug turns debug logs on, regardless of the settings.
	Debug bool
	// Version is the version of this binary.
	Version string
	// Machine is what an agent on the same machine has as api.Agent.Machine, or "" if that is not known.
	Machine string
	// LogOutput is the output of Logger. The node reads its own log lines from it, so that
	// redflag logs finds them. If it is nil, they are only where Logger writes them.
	LogOutput *telemetry.Output
	// OTLPHeaders is a file with headers for requests to the OpenTelemetry collector, one
	// "Name: value" per line. Only its owner may have permission to read it. OTLPCA is a
	// PEM file with the CAs of the collector, instead of those of the system.
	OTLPHeaders, OTLPCA string
	// Clock returns the time for health checks and bills, time.Now by default.
	Clock func() time.Time
	// Speedup divides the pauses between the rounds of background tasks, such as the health
	// checks, so that tests need not wait for them. It changes no timeout. 0 counts as 1.
	Speedup int
	// Sockets replaces the sockets of the operating system, for tests.
	Sockets sockets.Network
	// Logger is the root logger of the process.
	Logger hclog.Logger

	leaderClock func() time.Time // stamps log entries; replaced by tests that let something expire
}

// Defaults returns the Config of a single node that only this machine can reach.
func Defaults() Config {
	host, err := os.Hostname()
	if err != nil || !api.ValidID(host) {
		host = "node"
	}
	return Config{
		ID:         host,
		Region:     identity.DefaultRegion,
		DataDir:    "redflag-node",
		MeshListen: "127.0.0.1:7420",
		APIListen:  "127.0.0.1:7421",
		Network:    NetworkLAN,
	}
}

// The kinds of network between the voters.
const (
	NetworkLAN = "lan" // round trips up to 100 ms
	NetworkWAN = "wan" // round trips up to 300 ms
)

var raftTimeouts = map[string]time.Duration{NetworkLAN: time.Second, NetworkWAN: 3 * time.Second}

// Validate returns an error if a node cannot start with this configuration. It sets
// RaftTimeout to the default for Network if it is 0.
func (c *Config) Validate() error {
	if err := api.CheckID("node id", c.ID); err != nil {
		return err
	}
	if err := api.CheckID("region", c.Region); err != nil {
		return err
	}
	if c.DataDir == "" {
		return api.Errorf(api.CodeInvalid, "no data directory is set").WithHint("choose one with --data-dir")
	}
	for flag, addr := range map[string]string{"--mesh-listen": c.MeshListen, "--api-listen": c.APIListen, "--plain-listen": c.PlainListen} {
		if flag == "--plain-listen" && addr == "" {
			continue
		}
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return api.Errorf(api.CodeInvalid, "%s %q is not host:port", flag, addr).WithHint("for example 10.0.0.5:7420")
		}
	}
	if err := c.checkAdvertise(); err != nil {
		return err
	}
	for _, addr := range c.Join {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return api.Errorf(api.CodeInvalid, "--join %q is not host:port", addr).WithHint("for example eu1.example.org:7420")
		}
	}
	if c.NonVoter && len(c.Join) == 0 {
		return api.Errorf(api.CodeInvalid, "the first node of a cluster must vote").WithHint("start it with --non-voter=false, or join a cluster with --join HOST:PORT")
	}
	if (c.APICert == "") != (c.APIKey == "") {
		return api.Errorf(api.CodeInvalid, "--api-cert and --api-key must be used together")
	}
	if c.Network != "" && raftTimeouts[c.Network] == 0 {
		return api.Errorf(api.CodeInvalid, "--network %q is not known", c.Network).WithHint("use lan or wan")
	}
	if c.Network == "" {
		c.Network = NetworkLAN
	}
	if c.RaftTimeout == 0 {
		c.RaftTimeout = raftTimeouts[c.Network]
	}
	if c.RaftTimeout < 100*time.Millisecond || c.RaftTimeout > time.Minute {
		return api.Errorf(api.CodeInvalid, "a Raft timeout of %s is out of range", c.RaftTimeout).WithHint("use 100ms to 1m")
	}
	return nil
}

// checkAdvertise returns an error if other machines cannot dial the mesh address.
func (c *Config) checkAdvertise() error {
	addr := c.meshAddr()
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "--mesh-advertise %q is not host:port", addr)
	}
	if ip := net.ParseIP(host); host == "" || (ip != nil && ip.IsUnspecified()) {
		return api.Errorf(api.CodeInvalid, "other machines cannot dial the mesh address %q", addr).
			WithHint("set an address of this host with --mesh-advertise HOST:PORT")
	}
	return nil
}

func (c *Config) apiIsLoopback() bool {
	host, _, _ := net.SplitHostPort(c.APIListen)
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || (ip != nil && ip.IsLoopback())
}

// apiHasOwnCA reports whether the cluster's CA signs the certificate of the operators' API.
func (c *Config) apiHasOwnCA() bool { return !c.apiIsLoopback() && c.APICert == "" }

// advertised returns the mesh address for other machines. Port 0 becomes the port of the
// listener.
func (c *Config) advertised(bound net.Addr) (string, error) {
	addr := c.meshAddr()
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("advertised address: %w", err)
	}
	if port == "0" {
		if _, port, err = net.SplitHostPort(bound.String()); err != nil {
			return "", fmt.Errorf("bound address: %w", err)
		}
	}
	return net.JoinHostPort(host, port), nil
}
