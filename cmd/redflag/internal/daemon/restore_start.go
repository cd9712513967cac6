package daemon

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"
	"strings"

	"redflag/cmd/redflag/internal/cli"
	"redflag/node"
	"redflag/node/identity"
	"redflag/node/snapshots"
)

const allAddresses = "0.0.0.0"

// hostConfig has the values of the service's configuration that matter to a restore. Any of them may be empty.
type hostConfig struct {
	advertise, meshListen, apiListen, nonVoter string
}

// readHostConfig reads the configuration in file.
func readHostConfig(file string) hostConfig {
	listen := cli.Configured(file, "mesh-listen")
	return hostConfig{
		advertise: cmp.Or(cli.Configured(file, "mesh-advertise"), listen), meshListen: listen,
		apiListen: cli.Configured(file, "api-listen"), nonVoter: cli.Configured(file, "non-voter"),
	}
}

// startAdvice says how to start a restored node, so that machines and operators reach it as before.
func startAdvice(ctx context.Context, r *snapshots.Restoring, dir string, host hostConfig) string {
	mesh, api := listenAddresses(r.Former, r.Node.MeshAddr, func(name string) bool { return cli.IsThisHost(ctx, name) })
	knowsAPI := r.Former.API != ""
	if host.advertise == r.Node.MeshAddr {
		mesh = cmp.Or(host.meshListen, mesh)
		api = cmp.Or(host.apiListen, api)
		knowsAPI = knowsAPI || host.apiListen != ""
	}
	flags := fmt.Sprintf("--id %s --region %s --mesh-advertise %s --mesh-listen %s --api-listen %s",
		r.Node.ID, r.Node.Region, shellWord(r.Node.MeshAddr), shellWord(mesh), shellWord(api))
	if host.nonVoter != "" { // the only node must vote
		flags += " --non-voter=false"
	}
	advice := "start the node: redflag node " + flags + " --data-dir " + shellWord(dir)
	if isServiceDir(dir) && exists("/run/systemd/system") {
		advice = "start the node: sudo redflag node install-service " + flags
	}
	if !knowsAPI {
		advice += "\n        the file does not say where the node listened for operators: correct --api-listen if it was elsewhere"
	}
	return advice
}

// listenAddresses returns --mesh-listen and --api-listen for a node that had the former addresses, and is now reached
// at advertise. All addresses take the place of one that is unknown, or that this host does not have.
func listenAddresses(former identity.Runtime, advertise string, isOwn func(host string) bool) (mesh, api string) {
	here := func(addr string) string {
		if host := hostOf(addr); net.ParseIP(host).IsUnspecified() || !isOwn(host) {
			return net.JoinHostPort(allAddresses, portOf(addr))
		}
		return addr
	}
	switch {
	case former.Listen != "" && advertise == former.Mesh:
		mesh = here(former.Listen)
	case isLoopback(hostOf(advertise)):
		mesh = advertise
	default:
		mesh = net.JoinHostPort(allAddresses, portOf(advertise))
	}

	u, err := url.Parse(former.API)
	switch {
	case err != nil || u.Port() == "":
		api = net.JoinHostPort(hostOf(mesh), portOf(node.Defaults().APIListen))
	case u.Scheme == "http":
		api = u.Host
	case u.Hostname() != hostOf(former.Mesh):
		api = here(u.Host)
	case u.Hostname() == hostOf(mesh) && !isLoopback(u.Hostname()):
		api = u.Host
	default: // a node that listens on all addresses records the host of its mesh address
		api = net.JoinHostPort(allAddresses, u.Port())
	}
	return mesh, api
}

func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// shellWord quotes s if a shell would split or expand it.
func shellWord(s string) string {
	if !strings.ContainsAny(s, " \t\n'\"$`&;|<>()[]{}*?#!~\\") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
