package node

import (
	"context"
	"crypto/tls"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/health"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/node/web"
	"redflag/trust/pki"
)

// ClusterCheck is the name of the check with which ValidateConfig compares a node with its cluster.
const ClusterCheck = "cluster"

// ValidateConfig checks whether a node could start with a configuration, without starting it:
// the flags, the data directory, the identity, the ports, the cluster that it is to join, and
// the Raft timeout that the cluster requires. It changes nothing on disk.
func ValidateConfig(ctx context.Context, cfg Config) []api.Check {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	n, err := New(cfg)
	if err != nil {
		return []api.Check{checkOf("configuration", health.Critical(err.Error(), "correct the flag and try again"))}
	}
	c := n.cfg
	checks := []api.Check{
		checkOf("configuration", health.OK("flags are well formed")),
		checkOf("data directory", c.validateDir()),
		checkOf("identity", c.validateIdentity()),
	}
	if c.MeshAdvertise != "" {
		checks = append(checks, checkOf("mesh address", validateName(ctx, c.MeshAdvertise)))
	}
	for _, l := range []struct{ name, addr string }{{"mesh port", cfg.MeshListen}, {"api port", cfg.APIListen}, {"plain port", cfg.PlainListen}} {
		if l.addr != "" {
			checks = append(checks, checkOf(l.name, validatePort(ctx, l.addr)))
		}
	}
	return append(checks, checkOf(ClusterCheck, c.validateCluster(ctx)))
}

func (c Config) path(elem ...string) string { return replica.Self{DataDir: c.DataDir}.Path(elem...) }

func checkOf(name string, f health.Finding) api.Check {
	return api.Check{Name: name, Status: f.Status, Detail: f.Detail, Advice: f.Advice}
}

// validateDir checks the data directory or, if it does not exist yet, its nearest existing
// parent.
func (c Config) validateDir() health.Finding {
	dir := c.DataDir
	for {
		info, err := os.Stat(dir)
		if err == nil && !info.IsDir() {
			return health.Critical(dir+" is not a directory", "choose another with --data-dir")
		}
		if err == nil {
			break
		}
		parent := filepath.Dir(dir)
		if !os.IsNotExist(err) || parent == dir {
			return health.Critical(err.Error(), "choose another with --data-dir, or run as the user that owns it")
		}
		dir = parent
	}
	free, _, err := durable.DiskSpace(dir)
	if err != nil {
		return health.Warn("free space cannot be read: "+err.Error(), "check the file system")
	}
	if free < replica.MinDiskFree {
		return health.Critical(api.Bytes(free).String()+" free", "free disk space, or choose another directory with --data-dir")
	}
	return health.OK(api.Bytes(free).String() + " free in " + dir)
}

func (c Config) validateIdentity() health.Finding {
	creds, err := pki.LoadCredentials(c.path("identity"))
	if err != nil {
		if err := c.checkFirstStart(); err != nil {
			return health.Critical(err.Message, err.Hint)
		}
		if len(c.Join) > 0 {
			return health.OK("not enrolled yet: the node will join a cluster")
		}
		return health.OK("not enrolled yet: the node will create a new cluster, because there is no --join")
	}
	if err := c.storedIdentity(c.Sockets).CheckName(creds.Identity()); err != nil {
		return health.Critical(err.Message, err.Hint)
	}
	if info, err := os.Stat(c.path("identity", "sealing.key")); err != nil || info.Mode().Perm()&fs.FileMode(0o077) != 0 {
		return health.Critical("the sealing key is missing, or other users may read it", "restore identity/sealing.key from a backup, and protect it with chmod 600")
	}
	end, err := c.certificateEnd()
	if err != nil {
		return health.Critical("the certificate cannot be read: "+err.Error(), "restore the directory identity from a backup")
	}
	if !c.Clock().Before(end) {
		return health.Critical("the certificate expired on "+end.Format(time.DateOnly), "let the node join again with a new token and an empty --data-dir")
	}
	return health.OK("node " + c.ID + " until " + end.Format(time.DateOnly))
}

func (c Config) certificateEnd() (time.Time, error) {
	b, err := os.ReadFile(c.path("identity", "cert.pem"))
	if err != nil {
		return time.Time{}, err
	}
	return health.CertificateEnd(b)
}

// validateName checks that the advertised host resolves, without which gossip does not start.
func validateName(ctx context.Context, addr string) health.Finding {
	host, port, _ := net.SplitHostPort(addr)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return health.Critical(addr+" has no valid port", "correct --mesh-advertise")
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	found, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return health.Critical(host+" does not resolve: "+err.Error(), "correct --mesh-advertise, add the name to DNS, or use an IP address of this host")
	}
	return health.OK(host + " is " + strings.Join(found, ", "))
}

func validatePort(ctx context.Context, addr string) health.Finding {
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", bindAddress(ctx, addr))
	if err != nil {
		return health.Warn(err.Error(), "ignore this if the node itself is running; otherwise choose another port")
	}
	_ = ln.Close()
	return health.OK(addr + " is free")
}

// validateCluster asks the other nodes to which cluster they belong, and which Raft timeout it
// requires. It authenticates with this node's certificate.
func (c Config) validateCluster(ctx context.Context) health.Finding {
	creds, err := pki.LoadCredentials(c.path("identity"))
	if err != nil {
		return health.OK("not compared with the cluster: the node has not joined yet")
	}
	id := c.storedIdentity(c.Sockets)
	doubt, refusal := id.CheckCluster(ctx, creds)
	if refusal != nil {
		return health.Critical(refusal.Message, refusal.Hint)
	}
	client := &http.Client{Transport: &http.Transport{
		DialTLSContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			return (&tls.Dialer{Config: creds.NodeClientTLS(pki.ALPNHTTP)}).DialContext(ctx, network, addr)
		},
		DisableKeepAlives: true,
	}}
	if removed := id.CheckRemoved(ctx, creds, client); removed != nil {
		return health.Critical(removed.Message, removed.Hint)
	}
	if err := id.CheckRaftTimeout(ctx, nodes.Dialer(client)); err != nil {
		e := web.NewServer(c.ID, c.Logger, nil).Public(ctx, err)
		return health.Critical(e.Message, e.Hint)
	}
	if doubt != nil {
		return health.Warn(doubt.Message, doubt.Hint)
	}
	if notice := id.CheckToken(creds); notice != nil {
		return health.Finding{Status: api.StatusOK, Detail: notice.Message, Advice: notice.Hint}
	}
	return health.OK("the Raft timeout does not contradict the settings of the cluster")
}
