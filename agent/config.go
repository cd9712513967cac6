package agent

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/cluster/nodes"
	"redflag/agent/execute"
	"redflag/agent/host/comeback"
	"redflag/agent/host/contact"
	"redflag/agent/host/process"
	"redflag/agent/host/system"
	"redflag/agent/packages"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
	"redflag/trust/pki"
)

// Config describes an agent and how it reaches its first node. After enrolment DataDir is
// enough to start it again.
type Config struct {
	// ID names the agent. The default is the host name, and after enrolment the ID in the
	// certificate.
	ID string
	// Region is the location of the machine. Enrolment needs it.
	Region string
	// Labels are matched by selectors. They are sent at enrolment.
	Labels map[string]string
	// Nodes are the addresses (host:port) of mesh listeners for the first contact. Later
	// the agent also uses the nodes that polls have listed. Without any, it uses those of
	// an earlier start that polls do not list.
	Nodes []string
	// Token is the registration token. It is used once.
	Token string
	// RootFile is a TUF root.json that the operator has put on this machine. It is read
	// at enrolment only, and replaces the root hash in the token.
	RootFile string
	// DataDir holds all of the agent's files. Only one agent can use it at a time.
	DataDir string
	// SwarmAddr is the address for swarm peers. The default is port 7424, or any free port if that is taken.
	SwarmAddr string
	// DownloadLimit and UploadLimit are this machine's own limits for swarm traffic,
	// including protocol overhead. If the settings have limits too, the lower ones apply.
	DownloadLimit api.Rate
	UploadLimit   api.Rate
	// ModulesDir holds update modules. The default is install.DefaultModulesDir.
	ModulesDir string
	// KeepVersions is how many previous versions of each artifact are kept; the default
	// is 2. VersionsBudget limits their size in bytes, 0 means no limit. At least one is
	// kept.
	KeepVersions   int
	VersionsBudget int64
	// NetworkTimeout is how long a command keeps trying without reaching a node or
	// receiving a byte. The default is 30 minutes, because machines sleep and sites lose
	// their connection.
	NetworkTimeout time.Duration
	// Windows are the maintenance windows of this machine; none means always.
	Windows []api.Window
	// Metered says whether traffic on this machine's link costs money; nil asks the
	// system.
	Metered *bool
	// OSUpdates allows the setting agent.packages to change how the package manager fetches.
	OSUpdates bool
	// AllowReboot allows commands to restart the machine.
	AllowReboot bool
	// RebootDespite lists what defers no reboot of this machine, in the words of comeback.Acceptable.
	RebootDespite []string
	// NoOverrideHolds forbids rollouts to override the holds and hooks of the machine.
	NoOverrideHolds bool
	// NoMarkGood leaves it to another program to confirm the slot of a RAUC device after an ordinary boot.
	NoMarkGood bool
	// RebootCommand restarts the machine, for commands and for installs that need it. The
	// default is the system's own. BootIDFile contains an ID that changes with each boot.
	// The default is the kernel's.
	RebootCommand []string
	BootIDFile    string
	// Executable is the file that runs this process. The default is to ask the system.
	Executable string
	// AfterCommand is called whenever a command has finished, so that the program can free memory. It may be nil.
	AfterCommand func()
	// Debug logs debug messages whatever the settings say.
	Debug bool
	// Version is the version of the agent's binary, shown to operators.
	Version string
	// Flags names the flags that the command line, the environment or the configuration file has set.
	Flags []string
	// LogOutput is the writer behind Logger, from which the log is also sent to the
	// nodes. Without it the log stays on this machine.
	LogOutput *telemetry.Output
	// Sockets, Route, Machine and Programs replace the sockets, routes, packages and programs of the operating system, for tests.
	Sockets  sockets.Network
	Route    func(context.Context, netip.AddrPort) contact.Route
	Machine  *packages.Machine
	Programs process.Runner
	// Logger is the root logger of the process. Settings change its level.
	Logger hclog.Logger
}

func (c *Config) setDefaults() {
	if c.KeepVersions == 0 {
		c.KeepVersions = defaultKeepVersions
	}
	if c.NetworkTimeout == 0 {
		c.NetworkTimeout = execute.DefaultNetworkTimeout
	}
	if c.Machine == nil {
		c.Machine = packages.Of(&system.System{Metered: c.Metered})
	}
	if c.Route == nil {
		c.Route = contact.RouteTo
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
}

// Validate returns an error with CodeInvalid and a hint if no agent can run with c.
func (c *Config) Validate() error {
	if c.DataDir == "" {
		return api.Errorf(api.CodeInvalid, "no data directory is configured").
			WithHint("pass --data-dir, such as /var/lib/redflag-agent")
	}
	return c.validateValues()
}

func (c *Config) validateValues() error {
	if c.ID != "" {
		if err := api.CheckID("agent id", c.ID); err != nil {
			return err
		}
	}
	if c.Region != "" {
		if err := api.CheckID("region", c.Region); err != nil {
			return err
		}
	}
	if err := api.CheckLabels(c.Labels); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		if err := nodes.CheckAddr(n); err != nil {
			return api.Errorf(api.CodeInvalid, "node %q: %v", n, err).WithHint("write host:port of a node's mesh listener")
		}
	}
	if c.SwarmAddr != "" {
		if _, _, err := net.SplitHostPort(c.SwarmAddr); err != nil {
			return api.Errorf(api.CodeInvalid, "swarm address %q: %v", c.SwarmAddr, err).WithHint("write host:port, or :0 for any free port")
		}
	}
	if err := api.CheckWindows(c.Windows); err != nil {
		return err
	}
	for _, kind := range c.rebootDespite() {
		if !slices.Contains(comeback.Acceptable, kind) {
			return api.Errorf(api.CodeInvalid, "--reboot-despite does not know %.40q", kind).WithHint("use some of %v", comeback.Acceptable)
		}
	}
	if c.KeepVersions < 0 || c.VersionsBudget < 0 {
		return api.Errorf(api.CodeInvalid, "--keep-versions or --versions-budget is negative").WithHint("use --keep-versions 2")
	}
	if c.DownloadLimit < 0 || c.UploadLimit < 0 {
		return api.Errorf(api.CodeInvalid, "a bandwidth limit is negative").WithHint("use a rate such as 8mbit, or unlimited")
	}
	return nil
}

func (c *Config) rebootDespite() (kinds []comeback.Kind) {
	for _, word := range c.RebootDespite {
		kinds = append(kinds, comeback.Kind(word))
	}
	return kinds
}

// EnrolmentFlags validates the enrolment options of c, and returns them as values for a
// configuration file. It returns no values if Nodes is empty.
func (c *Config) EnrolmentFlags() (map[string]any, error) {
	flags := map[string]any{}
	if len(c.Nodes) == 0 {
		return flags, nil
	}
	if c.Token != "" {
		if _, err := pki.ParseRegistrationToken(c.Token); err != nil {
			return nil, err
		}
	}
	flags["node"] = c.Nodes
	for name, value := range map[string]string{"region": c.Region, "id": c.ID, "token": c.Token} {
		if value != "" {
			flags[name] = value
		}
	}
	return flags, c.validateValues()
}
