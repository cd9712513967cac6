//go:build linux

package network

import (
	"bufio"
	"cmp"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/agent/fetch/images"
	"redflag/e2e/harness"
	"redflag/internal/testing/netlab"
	"redflag/internal/testing/tier"
)

// newOffice returns a network with a node on its internet, and a site behind a router.
func newOffice(t *testing.T) (m *harness.Mesh, internet, site *netlab.Switch) {
	t.Helper()
	lab := harness.NewLab(t)
	internet, err := lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	server, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	site, err = internet.Router(netlab.Link{})
	if err != nil {
		tier.Missing(t, err)
	}
	m = harness.NewMesh(t)
	m.Host, m.Operator = server, server
	m.Env = []string{"SSL_CERT_FILE=" + m.Path("ca.pem")}
	m.FoundBy(m.Node("n1", "eu", "--mesh-listen", server.IP+":7420"))
	return m, internet, site
}

// connectProxy is a proxy that supports only CONNECT, and requires a password.
type connectProxy struct {
	addr string
	// names are hosts that only the proxy can resolve.
	names map[string]string

	mu     sync.Mutex
	opened map[string]int // by host:port
	others []string       // other requests
}

func newConnectProxy(t *testing.T, on *netlab.Host) *connectProxy {
	t.Helper()
	p := &connectProxy{addr: on.IP + ":3128", opened: map[string]int{}, names: map[string]string{}}
	require.NoError(t, on.Do(func() error {
		ln, err := net.Listen("tcp", p.addr)
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = ln.Close() })
		go func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				go p.serve(on, c)
			}
		}()
		return nil
	}))
	return p
}

func (p *connectProxy) serve(on *netlab.Host, c net.Conn) {
	defer c.Close()
	r, err := http.ReadRequest(bufio.NewReader(c))
	if err != nil {
		return
	}
	r.Header.Set("Authorization", r.Header.Get("Proxy-Authorization"))
	user, password, _ := r.BasicAuth()
	if r.Method != http.MethodConnect || user != "shop" || password != "pass word" {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.others = append(p.others, r.Method+" "+r.RequestURI+" by "+user)
		_, _ = io.WriteString(c, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
		return
	}
	var up net.Conn
	if err := on.Do(func() (err error) { up, err = net.Dial("tcp", cmp.Or(p.names[r.Host], r.Host)); return err }); err != nil {
		return
	}
	defer up.Close()
	p.mu.Lock()
	p.opened[r.Host]++
	p.mu.Unlock()
	_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\n\r\n")
	go func() { _, _ = io.Copy(up, c); _ = up.Close() }()
	_, _ = io.Copy(c, up)
}

// TestSiteBehindAProxy has a machine that can reach the internet only through a proxy.
func TestSiteBehindAProxy(t *testing.T) {
	t.Parallel()
	m, internet, site := newOffice(t)
	gateway, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	require.NoError(t, machine.Command(t.Context(), "ip", "route", "del", "default").Run())
	proxy := newConnectProxy(t, gateway)
	origin := newSecureOrigin(t, m, internet)
	proxy.names[origin.name+":443"] = origin.ip + ":443"
	m.Host, m.Env = machine, []string{"SSL_CERT_FILE=" + m.Path("ca.pem"), "https_proxy=http://shop:pass%20word@" + proxy.addr, "NO_PROXY=10.20.0.0/16,.shop.example.org"}
	m.Agent("a1", "eu", m.First, "--swarm-listen", ":0")
	m.Publish("1.0", []byte("the payload"))
	m.Eventually("the agent has polled", func() bool {
		var a harness.AgentView
		m.RunJSON(&a, "agents", "show", "a1")
		return a.Presence != nil
	})
	m.RollOut("--version", "1.0", "--to", "all")
	require.Equal(t, "the payload", m.Installed("a1"))

	m.Run("publish", m.Bin, "--name", "redflag", "--version", "9.9.9", "--type", "self", "--zstd", "0")
	m.Run("agents", "update", "--version", "9.9.9", "--to", "all", "--rollout-id", "u1")
	m.Eventually("the agent updates itself", func() bool { return m.CommandOf(harness.Rollout{ID: "u1"}, "a1").State == "succeeded" })

	origin.pullImage(t, m, machine)
	origin.upgrade(t, m, machine, proxy.addr)

	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	require.Empty(t, proxy.others)
	require.Len(t, proxy.opened, 2, "only the node and the origin are outside of the site: %v", proxy.opened)
	require.NotContains(t, m.Log("a1"), "pass")
}

// TestTunnelThatLosesLargePackets has a router with a small MTU that silently drops larger packets.
func TestTunnelThatLosesLargePackets(t *testing.T) {
	t.Parallel()
	m, _, site := newOffice(t)
	router := site.Gateway()
	require.NoError(t, router.Command(t.Context(), "ip", "link", "set", "eth0", "mtu", "1280").Run())
	require.NoError(t, router.Command(t.Context(), "nft", "add chain ip filter silent { type filter hook output priority 0; }; add rule ip filter silent icmp type destination-unreachable drop").Run())
	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	m.Host = machine
	m.Agent("a1", "eu", m.First, "--swarm-listen", ":0")
	m.Publish("1.0", make([]byte, 1<<20))
	m.Retry("the agent is enrolled", "agents", "show", "a1")
	m.RollOut("--version", "1.0", "--to", "all")
	m.AwaitLog("a1", "trying small packets")
}

// TestNamesAsMachinesHaveThem has a node whose name resolves to 127.0.1.1 on its own host, and a machine
// that waits for a dead DNS server before it resolves that name.
func TestNamesAsMachinesHaveThem(t *testing.T) {
	t.Parallel()
	m, _, site := newOffice(t)
	server := m.First.Host.(*netlab.Host)
	m.First.Stop()
	harness.SetEtc(t, server, "hosts", "127.0.1.1 mesh.example.org")
	m.First.Args[len(m.First.Args)-1] = "mesh.example.org:7420"
	m.First.Start()
	m.Retry("the node is back", "token", "create")

	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	var dead net.PacketConn
	require.NoError(t, server.Do(func() (err error) { dead, err = net.ListenPacket("udp", server.IP+":53"); return err }))
	defer dead.Close()
	harness.SetEtc(t, machine, "resolv.conf", "nameserver "+server.IP+"\nsearch .\noptions timeout:6 attempts:1")
	harness.SetEtc(t, machine, "nsswitch.conf", "hosts: dns files")
	harness.SetEtc(t, machine, "hosts", server.IP+" mesh.example.org")
	m.Host, m.First.Runtime.Mesh = machine, "mesh.example.org:7420"
	began := time.Now()
	m.Agent("a1", "eu", m.First)
	m.AwaitLog("a1", "agent enrolled")
	require.Greater(t, time.Since(began), 6*time.Second, "the dead server was asked")
}

// secureOrigin is a server of packages and images on the internet, with HTTPS only.
type secureOrigin struct {
	name, ip string
	registry *harness.ImageRegistry
	packages *harness.AptSource
}

func newSecureOrigin(t *testing.T, m *harness.Mesh, internet *netlab.Switch) secureOrigin {
	t.Helper()
	host, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	listen := func(port string) net.Listener { return harness.Listen(t, host, host.IP+port) }
	o := secureOrigin{name: "files.example.com", ip: host.IP, registry: harness.NewImageRegistry(t, host, host.IP+":5000", ""), packages: harness.NewAptSource(t, listen(":8080"))}
	to := func(addr string) http.Handler {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
		proxy.Transport = &http.Transport{DialContext: o.registry.Dial}
		return proxy
	}
	mux := http.NewServeMux()
	mux.Handle("/v2/", to(o.registry.Host))
	mux.Handle("/", to(o.packages.Host))
	srv := httptest.NewUnstartedServer(mux)
	require.NoError(t, srv.Listener.Close())
	srv.Listener = listen(":443")
	srv.StartTLS()
	t.Cleanup(srv.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	require.NoError(t, os.WriteFile(m.Path("ca.pem"), ca, 0o644))

	harness.SetEtc(t, m.First.Host.(*netlab.Host), "hosts", o.ip+" "+o.name)
	m.First.Stop()
	m.First.Start() // restart so that the node sees these names
	m.Retry("the node is back", "mirror", "origins", "--allow", o.name)
	m.Run("settings", "set", "mirror.origins="+o.name+","+o.ip+"/32")
	return o
}

// pullImage pulls an image on a machine through its agent.
func (o secureOrigin) pullImage(t *testing.T, m *harness.Mesh, machine *netlab.Host) {
	t.Helper()
	_, layers := o.registry.Push("app:1", 100_000)
	client := harness.NewImageClient(t, machine, m.Path("a1"), images.DefaultAddress, o.name)
	m.AwaitEngineAddress(machine, images.DefaultAddress)
	require.NoError(t, client.Pull(t.Context(), o.name+"/app:1"))
	require.True(t, client.Has(layers[0]))
	others, nodes := o.registry.Pulls(layers[0])
	require.Zero(t, others)
	require.Positive(t, nodes)
}

// upgrade installs a package on a machine. apt gets the index through the proxy, and the package through
// the agent.
func (o secureOrigin) upgrade(t *testing.T, m *harness.Mesh, machine *netlab.Host, proxy string) {
	t.Helper()
	o.packages.Publish("2.0", map[string]int{"tool": 100_000})
	root := harness.NewAptRoot(t, machine, o.packages, m.Bin+" apt-method --socket "+m.Path("a1", "mirror", "socket")+" https", []string{"tool"})
	edit := func(name string, change func(string) string) {
		b, err := os.ReadFile(filepath.Join(root.Dir, name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(root.Dir, name), []byte(change(string(b))), 0o644))
	}
	edit("etc/apt/sources.list", func(s string) string { return strings.ReplaceAll(s, "http://"+o.packages.Host, "https://"+o.name) })
	edit("apt.conf", func(s string) string {
		return strings.Replace(s, "Methods::http ", "Methods::https ", 1) +
			fmt.Sprintf("Acquire::https::Proxy \"http://shop:pass%%20word@%s\";\nAcquire::https::CAInfo %q;\n", proxy, m.Path("ca.pem"))
	})
	require.NoError(t, root.Apt(t.Context(), "update"))
	require.NoError(t, root.Apt(t.Context(), "dist-upgrade"))
	require.Contains(t, root.Installed(t), "tool\t2.0")
	require.Equal(t, []string{"redflag"}, o.packages.Requests("tool", "2.0"), "only the node fetched it")
}
