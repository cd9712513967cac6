package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"redflag/agent/cluster/identity"
	"redflag/agent/cluster/nodes"
	"redflag/agent/fetch"
	"redflag/agent/host/contact"
	"redflag/agent/install"
	"redflag/agent/packages"
	"redflag/agent/poll"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/containers/compose"
	"redflag/internal/net/sockets"
)

const (
	// fileProve contains the poll by which a new binary is tested.
	fileProve           = "prove.json"
	maxProve            = 4 << 20
	proveWait           = time.Minute
	proveTail           = 2 << 10
	defaultKeepVersions = 2
)

// host describes this machine to the installers.
func (a *Agent) host(id string, p *poll.Poller, machine *packages.Machine) (install.Host, error) {
	exe := a.cfg.Executable
	if exe == "" {
		var err error
		if exe, err = os.Executable(); err != nil {
			return install.Host{}, fmt.Errorf("find the agent's binary: %w", err)
		}
	}
	service, err := basePath()
	if err != nil {
		return install.Host{}, fmt.Errorf("find the binary of the service: %w", err)
	}
	return install.Host{
		ServiceBinary: service,
		AgentID:       id,
		DeviceType:    install.DeviceType(a.cfg.Labels, runtime.GOOS+"-"+runtime.GOARCH),
		ModulesDir:    a.cfg.ModulesDir,
		Contents:      fetch.CommandSocket(a.cfg.DataDir),
		Machine:       machine,
		Renew:         compose.Renew,
		Labels: func() (map[string]string, error) {
			m, err := identity.Machine(a.cfg.DataDir)
			return m.Labels, err
		},
		Executable: exe, Flags: a.cfg.Flags, RebootCommand: a.cfg.RebootCommand, BootIDFile: a.cfg.BootIDFile,
		Polled: p.WaitPolled,
		Prove:  func(ctx context.Context, path string) error { return a.prove(ctx, path, p) },
	}, nil
}

// probe returns what looks at the network of this machine.
func (a *Agent) probe(client contact.Nodes, site contact.Neighbours) *contact.Probe {
	return &contact.Probe{
		Nodes: client, Neighbours: site, Route: a.cfg.Route, Lookup: net.DefaultResolver.LookupNetIP,
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			return sockets.Dial(ctx, a.cfg.Sockets, &net.Dialer{}, "tcp", addr)
		},
	}
}

// prove runs another binary of the agent for one poll.
func (a *Agent) prove(ctx context.Context, path string, p *poll.Poller) error {
	req, _, err := p.Request()
	if err != nil {
		return err
	}
	req.Reports, req.Soaks = nil, nil // this process sends them
	if err := durable.WriteJSON(filepath.Join(a.cfg.DataDir, fileProve), req); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, proveWait)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, "agent", "prove", "--data-dir", a.cfg.DataDir)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out[max(0, len(out)-proveTail):])
	}
	return nil
}

// Prove sends the poll that the running agent has prepared to test a new binary. It
// returns nil if a node answers that is new enough for this binary. It takes no lock and changes nothing, so the running
// agent continues.
//
// Every agent ever released calls this with its own data directory, so Prove must need no file that one of them lacks.
func Prove(ctx context.Context, cfg Config) error {
	a, err := New(cfg)
	if err != nil {
		return err
	}
	var req api.PollRequest
	if err := durable.ReadJSON(filepath.Join(cfg.DataDir, fileProve), maxProve, &req); err != nil {
		return fmt.Errorf("read prepared poll: %w", err)
	}
	req.AgentVersion = cfg.Version
	creds, err := identity.Load(a.cfg.DataDir)
	if err != nil {
		return err
	}
	known, err := nodes.LoadLastPoll(a.cfg.DataDir)
	if err != nil {
		return err
	}
	id := creds.Identity()
	m := a.newClient(creds, known)
	defer m.Close()
	m.OmitInstance()
	var resp api.PollResponse
	return poll.New(poll.Config{ID: id.ID, Client: m}).Exchange(api.WithCorrelation(ctx, ""), &req, &resp)
}
