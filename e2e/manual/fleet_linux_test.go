package manual

import (
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
)

// fleet is what the reader of "From nothing to a patched fleet" has. Its methods type the steps of that page.
type fleet struct {
	*bookmark
	you, server *machine
	tills       []*machine
	rollout     string // of the patch set
}

// patchesAFleet follows the page with machines that have no package lists.
func patchesAFleet(r *reader) {
	r.needs("apt-ftparchive", "gpg", "busybox")
	source, canary, other := r.bareMachine("deb"), r.bareMachine("till-1"), r.bareMachine("till-2")
	source.fetch(".", "testdata/distribution.sh")
	source.run("sh distribution.sh openssl=3.0.15-1; busybox httpd -h www")
	for _, till := range []*machine{canary, other} {
		till.installFromSource("openssl")
	}
	source.run("sh distribution.sh openssl=3.0.22-1")

	f := newFleet(r, r.bareMachine("eu1"), canary, other)
	for _, till := range f.tills {
		till.run("rm -r /var/lib/apt/lists/*")
	}
	f.you.run(hurry)
	f.enrol()
	f.scan(source)
	f.with("--reboot always", "--reboot never") // containers cannot restart
	f.approve()
	canary.start("sleep infinity | apt-get remove openssl") // it holds the lock while it asks
	canary.await("cat "+systemdtest.Log, "Do you want to continue")
	f.rollOut("1s")
	f.awaitLock()
	canary.stop()
	f.awaitWindow()
	require.Equal(r.t, []string{"3.0.22-1", "3.0.15-1"}, []string{canary.version("openssl"), other.version("openssl")})
	f.you.stop()
	f.you.await("cat "+systemdtest.Log, "next: redflag rollout show "+f.rollout)
	f.openWindow()
	f.you.awaitRollout(f.rollout)
	require.Equal(r.t, "3.0.22-1", other.version("openssl"))
	f.reportAndBackUp()

	source.run("sh distribution.sh openssl=3.0.23-1")
	f.you.run("redflag settings unset --label ring=canary maintenance.windows; redflag patches run --help")
	f.you.write("critical.yaml", r.open("patching.md").file("withdraw-after"))
	f.you.run("redflag patches run -f critical.yaml --dry-run")
	f.with("reboot: always", "reboot: never").rest(f.you)
	f.you.run("systemctl start redflag-patches") // as the timer would in a minute
	other.await("dpkg-query --show openssl", "3.0.23-1")
}

// newFleet installs the package from a repository on the reader's computer, starts the node, and creates the keys.
func newFleet(r *reader, server *machine, tills ...*machine) *fleet {
	f := &fleet{bookmark: r.open("first-patch-day.md"), you: r.bareMachine("you"), server: server, tills: tills}
	r.needs("busybox")
	const address = "http://packages.example.org"
	f.you.fetch(".", harness.SignedRelease(r.t, address))
	f.you.run("busybox httpd -h dist")
	r.resolve(f.you, "packages.example.org")
	f.with("https://packages.example.org", address).onEach("apt install", append([]*machine{f.you, server}, tills...))
	f.through("enable --now", server)

	server.await("redflag nodes --credential "+firstCredential, "leader")
	f.you.write("copied.json", server.run("cat "+firstCredential))
	f.you.run("export REDFLAG_PASSPHRASE=only-an-example")
	f.with("ssh root@eu1.example.org cat "+firstCredential, "cat copied.json").through("keys init", f.you)
	_, works := server.try("redflag nodes --credential " + firstCredential)
	require.False(r.t, works, "the node's disk, and so its backups, have a key of the admin")
	return f
}

func (f *fleet) enrol() {
	printed := f.through("token create", f.you)
	require.Contains(f.t, f.text, "sudo "+strings.Replace(packageLineIn(printed), tokenIn(printed), "rf1.…", 1)+"\n", "the page shows the printed line")
	f.with("rf1.…", tokenIn(printed)).onEach("agent enrol", f.tills)
	f.onEach("99no-unattended", f.tills)
}

// scan allows a package source and RedFlag's repository, which are in a private network, and scans.
func (f *fleet) scan(source *machine) {
	hosts := strings.Fields(f.through("indextargets", f.tills[0]))
	f.with("deb.example.org", strings.Join(append(hosts, source.ip, f.you.ip), ","))
	require.NotContains(f.t, f.through("redflag patches", f.you), "warning")
}

func (f *fleet) approve() { f.through("patches approve", f.you) }

// rollOut starts the rollout, and leaves it watched. The window of all machines but the canary is closed.
func (f *fleet) rollOut(soak string) {
	f.with("daily 02:00", closedDay()+" 02:00").with("30m", soak).start("--watch", f.you)
	f.rollout = rolloutIn(f.you.await("redflag rollout list | grep 2026-12", "^r-"))
}

// awaitRollout waits until the description of the rollout matches a pattern, and returns it.
func (f *fleet) awaitRollout(pattern string) string {
	return f.you.await("redflag rollout show "+f.rollout+" || true", pattern)
}

// awaitRunning is like awaitRollout, and fails at once if the rollout halts.
func (f *fleet) awaitRunning(pattern string) {
	require.NotContains(f.t, f.awaitRollout(pattern+"|halted"), "halted")
}

// awaitLock returns when the canary has fetched its packages, and waits for another package manager.
func (f *fleet) awaitLock() {
	f.awaitRunning("lock is held")
}

// awaitWindow returns when the canary has passed its soak.
func (f *fleet) awaitWindow() {
	f.awaitRunning("window of the agent is closed")
}

func (f *fleet) openWindow() { f.you.run("redflag settings unset maintenance.windows") }

// awaitSuccess waits for the command that watches the rollout, which has to outlast all restarts.
func (f *fleet) awaitSuccess() {
	f.you.run("wait $!; cat " + systemdtest.Log)
}

func (f *fleet) reportAndBackUp() {
	f.you.await("redflag compliance", "100 ?%")
	f.through("redflag report", f.you)
	f.you.run("redflag compliance --help")
	f.you.run("grep till-2 redflag-report-*.csv | grep openssl")
	f.with("sudo redflag", "sudo REDFLAG_PASSPHRASE=another-example redflag").through("redflag backup", f.server)
	f.server.run("REDFLAG_PASSPHRASE=another-example redflag backup verify /var/backups/redflag.backup")
}
