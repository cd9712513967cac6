package manual

import (
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// copyCheckout copies the files that git knows or would add to $0. The machine has no network, so
// it also gets the tools that make has downloaded.
const copyCheckout = `{
  git -c safe.directory='*' ls-files -z --cached --others --exclude-standard
  printf '%s\0' .bin/nfpm node/dashboard/node_modules
} | tar --null --ignore-failed-read -T - -c | tar -C "$0" --no-same-owner -x`

// checkout boots a machine with this system's Go and its caches, in a checkout without build results.
func (r *reader) checkout() *machine {
	r.t.Helper()
	r.needs("git", "make")
	if _, err := os.Stat(repository + "/.git"); err != nil {
		tier.Missing(r.t, "this is no checkout of git")
	}
	out, err := exec.CommandContext(r.t.Context(), "go", "env", "GOROOT", "GOCACHE", "GOMODCACHE", "GOFLAGS").Output()
	require.NoError(r.t, err)
	env := strings.Split(string(out), "\n")
	m := r.bareMachine("you", env[:3]...)
	m.patience = 5 * time.Minute
	m.run("export PATH='" + env[0] + "/bin':$PATH GOCACHE='" + env[1] + "' GOMODCACHE='" + env[2] + "' GOFLAGS='" + env[3] + "' GOPROXY=off CGO_ENABLED=0")
	m.run("mkdir redflag; cd redflag")
	cp := exec.CommandContext(r.t.Context(), "bash", "-ec", copyCheckout, m.path(home+"/redflag"))
	cp.Dir = repository
	out, err = cp.CombinedOutput()
	require.NoError(r.t, err, "%s", out)
	m.run("git init -q; git add .; git -c user.name=test -c user.email=test@example.invalid commit -qm checkout")
	return m
}

// buildsInACheckout builds RedFlag in each way that the pages name, and runs the examples that
// need the source.
func buildsInACheckout(r *reader) {
	r.needs("npm")
	you := r.checkout()
	r.open("quickstart.md").through("sudo install", you)

	p := r.open("CONTRIBUTING.md")
	test := p.take() + " -vet=off" // vet would first analyse the standard library
	you.run(test)
	you.run(`sed -i 's/ more"/ others"/' internal/base/text/text.go`)
	require.Contains(r.t, you.run(test+" || true"), "a, b and 1 more")
	you.run("git restore internal/base/text")
	p.skipTo("make build")
	you.run(`export ARGS="--payload README.md --no-scan"`) // a small payload, and not twelve scans
	p.start("make demo", you)
	you.await("cat /var/log/services.log", "Ctrl-C")
	you.stop()
	you.run("unset ARGS; redflag demo --keep --debug --once --payload README.md; make help; go doc ./consensus")
	p.until("redflag nodes", you, "n1")
	p.start("redflag agent", you)
	you.awaitAgent("a1")

	you.run("echo payload >/tmp/app.bin; redflag publish /tmp/app.bin --name app --version 1.4.0")
	you.run("grep payload " + r.open("standard-clients.md").skipTo("operator create tuf").rest(you))
	p = r.open("examples/fleet/README.md").with("node1", "127.0.0.1").with("--agents 10000", "--agents 20").with("5m", "2s")
	p.with("rf1.…", tokenIn(p.through("token create", you))).rest(you)
	you.stop()
	you.run("kill $(jobs -rp); wait")

	p = r.open("examples/three-regions/README.md")
	p.through("eu-west.yaml", you)
	you.awaitNode("eu-west-1", "leader")
	p.until("redflag agents", you, "^kiosk-1 .* idle ")
	you.awaitNode("ap-south-1", ".*")
	you.run("kill $(jobs -p); wait; rm -r /tmp/redflag-example; git clean -fdq")

	// Compiling for the other platforms of a release takes many minutes.
	if tier.Long() {
		you.patience = 30 * time.Minute
		you.run("export COMPRESSORS=no") // the machine has no network
		// The checkout may be between two releases.
		you.run(`echo 1.0.0 >VERSION; sed -i '0,/^## .*/s//## 1.0.0/' CHANGELOG.md
git -c user.name=reader -c user.email=reader@example.invalid commit -qam 'Release 1.0.0' --allow-empty`)
		r.open("docs/releasing.md").with("gpg --quick", "gpg --batch --passphrase '' --quick").through("make record-release", you)
		you.run("cd dist")
		r.open("release.md").through("gpgv", you)
		you.run("cd ..")
		you.run("git add e2e/compat/versions/1.0.0 && git -c user.name=reader -c user.email=reader@example.invalid commit -qm 'Record 1.0.0'")
	} else {
		you.run("make package VERSION=1.0.0 UNCOMPRESSED=1") // the other readers install the compressed package
	}
	you.run("cd dist")
	p = r.open("release.md").with("amd64", "$(go env GOARCH)")
	p.skipTo("sha256sum").through("sha256sum", you)
	p.with("redflag_1.2.0", "redflag_1.0.0").skipTo("tar xf").through("tar xf", you)
	you.run("redflag-1.0.0/bin/redflag --version | grep 1.0.0; cd ..")
	r.open("docs/releasing.md").skipTo("make module-path").through("make module-path", you)
	you.run("go list example.org/owner/redflag/api")
}
