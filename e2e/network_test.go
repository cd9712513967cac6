//go:build linux

package e2e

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

	"redflag/agent/images"
	"redflag/netlab"
)

// newLab returns a network with a node on its internet, and a site behind a router.
func newLab(t *testing.T) (m *mesh, internet, site *netlab.Switch) {
	t.Helper()
	lab, err := netlab.New()
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { require.NoError(t, lab.Close()) })
	internet, err = lab.Switch(nil, netlab.Link{})
	require.NoError(t, err)
	server, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	site, err = internet.Router(netlab.Link{})
	if err != nil {
		t.Skip(err)
	}
	m = newMesh(t)
	m.host, m.operator = server, server
	m.env = []string{"SSL_CERT_FILE=" + m.path("ca.pem")}
	m.foundBy(m.node("n1", "eu", "--mesh-listen", server.IP+":7420"))
	return m, internet, site
}

// connectProxy is a proxy that knows CONNECT only. It wants a password.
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

// TestSiteBehindAProxy has a machine without a way to the internet but through a proxy.
func TestSiteBehindAProxy(t *testing.T) {
	t.Parallel()
	m, internet, site := newLab(t)
	gateway, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	require.NoError(t, machine.Command(t.Context(), "ip", "route", "del", "default").Run())
	proxy := newConnectProxy(t, gateway)
	origin := newSecureOrigin(t, m, internet)
	proxy.names[origin.name+":443"] = origin.ip + ":443"
	m.host, m.env = machine, []string{"SSL_CERT_FILE=" + m.path("ca.pem"), "https_proxy=http://shop:pass%20word@" + proxy.addr, "NO_PROXY=10.20.0.0/16,.shop.example.org"}
	m.agent("a1", "eu", m.first, "--swarm-listen", ":0")
	m.publish("1.0", []byte("the payload"))
	m.eventually("the agent has polled", func() bool {
		var a agentView
		m.runJSON(&a, "agents", "show", "a1")
		return a.Presence != nil
	})
	m.rollOut("--version", "1.0", "--to", "all")
	require.Equal(t, "the payload", m.installed("a1"))

	m.run("publish", m.bin, "--name", "redflag", "--version", "9.9.9", "--type", "self")
	m.run("agents", "update", "--version", "9.9.9", "--to", "all", "--rollout-id", "u1")
	m.eventually("the agent updates itself", func() bool { return m.command(rollout{ID: "u1"}, "a1").State == "succeeded" })

	origin.pullImage(t, m, machine)
	origin.upgrade(t, m, machine, proxy.addr)

	proxy.mu.Lock()
	defer proxy.mu.Unlock()
	require.Empty(t, proxy.others)
	require.Len(t, proxy.opened, 2, "only the node and the origin are outside of the site: %v", proxy.opened)
	require.NotContains(t, m.log("a1"), "pass")
}

// TestTunnelThatLosesLargePackets has a router with a small MTU that tells nobody.
func TestTunnelThatLosesLargePackets(t *testing.T) {
	t.Parallel()
	m, _, site := newLab(t)
	router := site.Gateway()
	require.NoError(t, router.Command(t.Context(), "ip", "link", "set", "eth0", "mtu", "1280").Run())
	require.NoError(t, router.Command(t.Context(), "nft", "add chain ip filter silent { type filter hook output priority 0; }; add rule ip filter silent icmp type destination-unreachable drop").Run())
	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	m.host = machine
	m.agent("a1", "eu", m.first, "--swarm-listen", ":0")
	m.publish("1.0", make([]byte, 1<<20))
	m.eventually("the agent is enrolled", func() bool { _, _, err := m.try("agents", "show", "a1"); return err == nil })
	m.rollOut("--version", "1.0", "--to", "all")
	require.Contains(t, m.log("a1"), "trying small packets")
}

// TestNamesAsMachinesHaveThem has a node whose name means 127.0.1.1 on its own host, and a machine
// that waits for a dead DNS server before it finds that name.
func TestNamesAsMachinesHaveThem(t *testing.T) {
	t.Parallel()
	m, _, site := newLab(t)
	server := m.first.host.(*netlab.Host)
	m.first.stop()
	setEtc(t, server, "hosts", "127.0.1.1 mesh.example.org")
	m.first.args[len(m.first.args)-1] = "mesh.example.org:7420"
	m.first.start()
	m.eventually("the node is back", func() bool { _, _, err := m.try("token", "create"); return err == nil })

	machine, err := site.Host(netlab.Link{})
	require.NoError(t, err)
	var dead net.PacketConn
	require.NoError(t, server.Do(func() (err error) { dead, err = net.ListenPacket("udp", server.IP+":53"); return err }))
	defer dead.Close()
	setEtc(t, machine, "resolv.conf", "nameserver "+server.IP+"\nsearch .\noptions timeout:6 attempts:1")
	setEtc(t, machine, "nsswitch.conf", "hosts: dns files")
	setEtc(t, machine, "hosts", server.IP+" mesh.example.org")
	m.host, m.first.runtime.Mesh = machine, "mesh.example.org:7420"
	began := time.Now()
	m.agent("a1", "eu", m.first)
	m.eventually("the agent is enrolled", func() bool { return strings.Contains(m.log("a1"), "agent enrolled") })
	require.Greater(t, time.Since(began), 6*time.Second, "the dead server was asked")
}

// setEtc replaces a file in /etc for the programs that start on a host from now on.
func setEtc(t *testing.T, on *netlab.Host, name, text string) {
	t.Helper()
	dir := filepath.Join("/etc/netns", on.NS) // where "ip netns exec" looks
	require.NoError(t, os.MkdirAll(dir, 0o755))
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o644))
}

// secureOrigin is a server of packages and images on the internet, with HTTPS only.
type secureOrigin struct {
	name, ip string
	registry *imageRegistry
	packages *aptSource
}

func newSecureOrigin(t *testing.T, m *mesh, internet *netlab.Switch) secureOrigin {
	t.Helper()
	host, err := internet.Host(netlab.Link{})
	require.NoError(t, err)
	listen := func(port string) (ln net.Listener) {
		require.NoError(t, host.Do(func() (err error) {
			ln, err = net.Listen("tcp", host.IP+port)
			return err
		}))
		return ln
	}
	o := secureOrigin{name: "files.example.com", ip: host.IP, registry: newImageRegistry(t, host, host.IP+":5000", ""), packages: newAptSource(t, listen(":8080"))}
	to := func(addr string) http.Handler {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
		proxy.Transport = &http.Transport{DialContext: o.registry.dial}
		return proxy
	}
	mux := http.NewServeMux()
	mux.Handle("/v2/", to(o.registry.host))
	mux.Handle("/", to(o.packages.host))
	srv := httptest.NewUnstartedServer(mux)
	require.NoError(t, srv.Listener.Close())
	srv.Listener = listen(":443")
	srv.StartTLS()
	t.Cleanup(srv.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw})
	require.NoError(t, os.WriteFile(m.path("ca.pem"), ca, 0o644))

	setEtc(t, m.first.host.(*netlab.Host), "hosts", o.ip+" "+o.name)
	m.first.stop()
	m.first.start() // with these names
	m.eventually("the node is back", func() bool { _, _, err := m.try("mirror", "origins", "--allow", o.name); return err == nil })
	m.run("settings", "set", "mirror.origins="+o.name+","+o.ip+"/32")
	return o
}

// pullImage pulls an image on a machine by its agent.
func (o secureOrigin) pullImage(t *testing.T, m *mesh, machine *netlab.Host) {
	t.Helper()
	_, layers := o.registry.push("app:1", 100_000)
	client := newImageClient(t, machine, m.path("a1"), images.DefaultAddress, o.name)
	m.awaitEngineAddress(machine, images.DefaultAddress)
	require.NoError(t, client.pull(t.Context(), o.name+"/app:1"))
	require.True(t, client.has(layers[0]))
	others, nodes := o.registry.pulls(layers[0])
	require.Zero(t, others)
	require.Positive(t, nodes)
}

// upgrade installs a package on a machine. apt gets the index by the proxy, and the package by
// the agent.
func (o secureOrigin) upgrade(t *testing.T, m *mesh, machine *netlab.Host, proxy string) {
	t.Helper()
	o.packages.publish("2.0", map[string]int{"tool": 100_000})
	root := newAptRoot(t, machine, o.packages, m.bin+" apt-method --socket "+m.path("a1", "mirror", "socket")+" https", []string{"tool"})
	edit := func(name string, change func(string) string) {
		b, err := os.ReadFile(filepath.Join(root.dir, name))
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(root.dir, name), []byte(change(string(b))), 0o644))
	}
	edit("etc/apt/sources.list", func(s string) string { return strings.ReplaceAll(s, "http://"+o.packages.host, "https://"+o.name) })
	edit("apt.conf", func(s string) string {
		return strings.Replace(s, "Methods::http ", "Methods::https ", 1) +
			fmt.Sprintf("Acquire::https::Proxy \"http://shop:pass%%20word@%s\";\nAcquire::https::CAInfo %q;\n", proxy, m.path("ca.pem"))
	})
	require.NoError(t, root.apt(t.Context(), "update"))
	require.NoError(t, root.apt(t.Context(), "dist-upgrade"))
	require.Contains(t, root.installed(t), "tool\t2.0")
	require.Equal(t, []string{"redflag"}, o.packages.requests("tool", "2.0"), "only the node fetched it")
}
