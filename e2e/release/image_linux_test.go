package release

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/internal/containers/compose/composetest"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/testwait"
	"redflag/internal/testing/tier"
)

// container is a node in a container, with the options that docs/operations/release.md had in 1.0.0.
type container struct {
	t         *testing.T
	engine    *composetest.Engine
	name      string // also of its volume
	mesh, api string
}

func newContainer(t *testing.T, e *composetest.Engine, name string) *container {
	t.Helper()
	return &container{t: t, engine: e.For(t), name: name, mesh: testport.Addr(t), api: testport.Addr(t)}
}

func (c *container) launch(image string, options ...string) {
	c.t.Helper()
	c.engine.Podman(slices.Concat(
		[]string{"run", "--detach", "--pull=never", "--name", c.name, "--network=host", "--http-proxy=false", "--read-only", "--tmpfs=/tmp", "--cap-drop=ALL", "--volume", c.name + ":/data"},
		options, []string{image, "node", "--id=eu1", "--region=eu", "--data-dir=/data", "--mesh-listen", c.mesh, "--api-listen", c.api})...)
}

// start launches the node, and waits until it leads its cluster.
func (c *container) start(image string, options ...string) {
	c.t.Helper()
	c.launch(image, options...)
	require.Eventually(c.t, func() bool {
		out, err := c.try("nodes")
		return err == nil && strings.Contains(out, "leader")
	}, testwait.Patience, 200*time.Millisecond)
}

func (c *container) remove() {
	c.t.Helper()
	c.engine.Podman("rm", "--force", "--time=60", c.name)
}

func (c *container) inspect(field string) string {
	c.t.Helper()
	return c.engine.Podman("inspect", "--type=container", "--format", "{{"+field+"}}", c.name)
}

func (c *container) volume() string {
	c.t.Helper()
	return c.engine.Podman("volume", "inspect", "--format", "{{.Mountpoint}}", c.name)
}

// try runs a command of an operator outside the container.
func (c *container) try(args ...string) (string, error) {
	out, err := exec.CommandContext(c.t.Context(), harness.Binary(c.t), append(args, "--credential", filepath.Join(c.volume(), "operator.json"))...).CombinedOutput()
	return string(out), err
}

func (c *container) run(args ...string) string {
	c.t.Helper()
	out, err := c.try(args...)
	require.NoError(c.t, err, out)
	return out
}

// source serves a file with HTTPS. Without a certificate it has that of httptest.
func source(t *testing.T, certificates ...tls.Certificate) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("a package")) }))
	s.TLS = &tls.Config{Certificates: certificates}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// misissued returns a certificate that names a public CA as its issuer, which has not signed it.
func misissued(t *testing.T) tls.Certificate {
	t.Helper()
	key := harness.Must(rsa.GenerateKey(rand.Reader, 2048))
	issuer := &x509.Certificate{Subject: pkix.Name{Country: []string{"US"}, Organization: []string{"Internet Security Research Group"}, CommonName: "ISRG Root X1"}}
	leaf := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	return tls.Certificate{Certificate: [][]byte{harness.Must(x509.CreateCertificate(rand.Reader, leaf, issuer, key.Public(), key))}, PrivateKey: key}
}

func TestImage(t *testing.T) {
	tier.Root(t)
	dist := harness.Dist(t)
	e := composetest.Start(t, "")
	sh(t, dist, `rm -f redflag-image_*; "$checkout/packaging/image.sh" .; grep redflag-image_ SHA256SUMS | sha256sum --check
zcat redflag-image_*_`+runtime.GOARCH+`.tar.gz >image.tar`) // podman 4.3 loads no compressed file
	loaded := strings.Fields(e.Podman("load", "--quiet", "--input", filepath.Join(dist, "image.tar")))
	image := loaded[len(loaded)-1]

	t.Run("fetches over HTTPS without root", func(t *testing.T) {
		c := newContainer(t, e, "new")
		c.start(image)
		require.Regexp(t, `(?m)^Uid:(\s+65532){4}$`, sh(t, "/proc", "cat "+c.inspect(".State.Pid")+"/status"))
		forged, own := source(t, misissued(t)), source(t)
		c.run("mirror", "origins", "--allow", forged.Listener.Addr().String()+","+own.Listener.Addr().String())

		// No test can have a certificate of a public CA, but the refusal shows that the node has tried that CA's key.
		out, err := c.try("mirror", "fetch", forged.URL+"/pool/a_1_all.deb")
		require.Error(t, err, out)
		require.Regexp(t, `candidate authority certificate \W*ISRG Root X1`, out+e.Podman("logs", c.name))

		ca := filepath.Join(t.TempDir(), "ca.crt")
		require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate().Raw}), 0o644))
		c.remove()
		c.start(image, "--volume", ca+":/etc/ssl/certs/ca-certificates.crt:ro")
		c.run("mirror", "fetch", own.URL+"/pool/b_1_all.deb")
	})

	t.Run("makes a backup without a temporary directory", func(t *testing.T) {
		c := newContainer(t, e, "backup")
		c.start(image, "--read-only-tmpfs=false", "--env=REDFLAG_PASSPHRASE=only-an-example") // Docker adds no /var/tmp
		sh(t, "/proc/"+c.inspect(".State.Pid")+"/root", "chown 0:0 tmp; chmod 755 tmp")       // as Docker mounts it
		c.engine.Podman("exec", c.name, "/redflag", "backup", "/data/a.backup", "--data-dir=/data")
		c.engine.Podman("exec", "--env=TMPDIR=/data", c.name, "/redflag", "backup", "verify", "/data/a.backup")
		require.NotContains(t, sh(t, c.volume(), "ls"), "redflag-")
	})

	t.Run("has compressors", func(t *testing.T) {
		c := newContainer(t, e, "tools")
		c.start(image)
		for _, program := range []string{"xz", "zstd"} {
			require.NotEmpty(t, c.engine.Podman("exec", c.name, program, "--version"))
		}
	})

	t.Run("opens a volume of 0.4.0", func(t *testing.T) {
		tier.Release(t, "builds two more images")
		build := func(name, binary string) string {
			dir := t.TempDir()
			sh(t, dir, "install -D '"+binary+"' bin/redflag")
			e.For(t).Podman("build", "--quiet", "--file", filepath.Join(checkout, "packaging", "Dockerfile"), "--tag", name, dir)
			return name
		}
		c := newContainer(t, e, "old")
		c.start(build("localhost/old", harness.ReleasedBinary(t, "b90709c")))
		c.run("settings", "set", "agent.upload_limit=7mbit")
		c.remove()
		opens := func(image string, options ...string) {
			c.start(image, options...)
			require.Contains(t, c.run("settings"), "7mbit")
			c.remove()
		}
		opens(build("localhost/rebuilt", harness.Binary(t))) // as compose.yaml does
		opens(image, "--user=0:0")

		c.launch(image)
		e.Podman("wait", c.name)
		require.Contains(t, e.Podman("logs", c.name), "chown -R 65532:65532 /data")
		c.remove()
		sh(t, c.volume(), "chown -R 65532:65532 .")
		opens(image)
	})
}
