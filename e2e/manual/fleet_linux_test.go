package manual

import (
	"encoding/json"
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/e2e/systemdtest"
	"redflag/internal/base/text"
)

// fleet is set up by the tutorial as far as the enrolment. Its other methods type "The same by hand" of setup.md.
type fleet struct {
	*bookmark
	you, server *machine
	tills       []*machine
	line        string // that enrols a machine
	rollout     string // of the patch set
}

// patchesAFleet follows the page with machines that have no package lists.
func patchesAFleet(r *reader) {
	s := newShop(r)
	source, canary, other := s.source, s.canary, s.other
	f := newFleet(r, s.server, canary, other)
	for _, till := range f.tills {
		till.run("rm -r /var/lib/apt/lists/*")
	}
	f.you.run(hurry)
	f.enrol()
	f.scan(source)
	f.approve()
	canary.start("sleep infinity | apt-get remove openssl") // it holds the lock while it asks
	canary.await("cat "+systemdtest.Log, "Do you want to continue")
	f.rollOut("1s")
	f.awaitLock()
	canary.stop()
	f.awaitWindow()
	require.Equal(r.t, []string{fixed, outdated}, []string{canary.version("openssl"), other.version("openssl")})
	f.you.stop()
	f.you.await("cat "+systemdtest.Log, "next: redflag rollout show "+f.rollout)
	f.openWindow()
	f.you.awaitRollout(f.rollout)
	require.Equal(r.t, fixed, other.version("openssl"))
	f.reportAndBackUp()

	source.run("sh distribution.sh openssl=3.0.23-1")
	f.you.run("redflag settings unset --label ring=canary maintenance.windows; redflag patches run --help")
	policies := r.open("policies.md")
	f.you.write("critical.yaml", policies.file("withdraw-after"))
	policies.through("--dry-run", f.you)
	f.rest(f.you)
	f.you.run("systemctl start redflag-patches") // as the timer would in a minute
	other.await("dpkg-query --show openssl", "3.0.23-1")
	f.you.await("redflag policies", "started")
	policies.rest(f.you)
	movesTheTimersKey(f.you)
}

// movesTheTimersKey replaces the timer's key with one in a token, which the service reaches only with the page's drop-in.
func movesTheTimersKey(you *machine) {
	you.needs("softhsm2-util", "pkcs11-tool")
	you.run("systemctl stop redflag-patches.timer redflag-patches") // or a start could join a run that has no drop-in
	you.run(initToken)
	old := keyIn(you.run("redflag keys status | grep ^patches"))
	you.open("keys.md").with("OLD_KEY", old).skipTo("pkcs11-tool").through("keys revoke", you)
	you.run("systemctl start redflag-patches") // fails unless the token has signed the role
}

// newFleet installs the package from a repository on the reader's computer, starts the node, and creates the keys.
func newFleet(r *reader, server *machine, tills ...*machine) *fleet {
	f := &fleet{bookmark: r.open("setup.md").skipTo("indextargets"), you: r.bareMachine("you"), server: server, tills: tills}
	r.needs("busybox")
	const address = "http://packages.example.org"
	f.you.fetch(".", harness.SignedRelease(r.t, address))
	f.you.run("busybox httpd -h dist")
	r.resolve(f.you, "packages.example.org")
	r.open("deployment.md").with("https://packages.example.org", address).skipTo("redflag.asc").
		onEach("apt install", append([]*machine{f.you, server}, tills...))

	p := r.open("deployment.md").skipTo("install-service")
	credential := credentialIn(p.through("install-service", server))
	f.you.run("export REDFLAG_PASSPHRASE=" + passphrase)
	f.you.run(p.take() + " <<<" + credential)
	f.line = lineIn(f.you.run("cat ~/.config/redflag/enrol.sh"))
	return f
}

func (f *fleet) enrol() {
	for _, till := range f.tills {
		till.run("sudo " + f.line)
	}
}

// scan allows a package source and RedFlag's repository, which are in a private network, and scans.
func (f *fleet) scan(source *machine) {
	hosts := strings.Fields(f.through("indextargets", f.tills[0]))
	f.with("deb.example.org", strings.Join(append(hosts, source.ip, f.you.ip), ","))
	printed := f.through("patches scan", f.you) + f.through("redflag patches", f.you)
	require.NotContains(f.t, printed, text.WarningPrefix)
}

// requireSafetyNets requires that each machine could undo a bad patch set by itself.
func (f *fleet) requireSafetyNets() {
	for _, till := range f.tills {
		var agent api.Agent
		require.NoError(f.t, json.Unmarshal([]byte(f.you.run("redflag agents show "+till.name+" --json")), &agent))
		require.NotNil(f.t, agent.Presence)
		require.NotNil(f.t, agent.Presence.Readiness)
		require.Empty(f.t, agent.Presence.Readiness.NoSafetyNet)
	}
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
	f.you.run("redflag events; redflag report")
	f.you.run("redflag compliance --help")
	f.you.run("grep till-2 redflag-report-*.csv | grep openssl")
	f.server.run("REDFLAG_PASSPHRASE=another-example redflag backup /var/backups/redflag.backup")
	f.server.run("REDFLAG_PASSPHRASE=another-example redflag backup verify /var/backups/redflag.backup")
}
