package manual

import (
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
)

const (
	patchDay   = "first monday 06:00-09:00 Europe/Berlin"
	policyFile = "/etc/redflag/policies/monthly.yaml"
	mailFlags  = " --mail you@example.org --smtp " + mailRelay
)

// handsOver moves everything from the tutorial's laptop to Bob's computer, and destroys the laptop.
func handsOver(r *reader) {
	s := newShop(r)
	tills := []*machine{s.canary, s.other}
	you := s.patchedExceptTheScale(r)
	policy := you.run("cat " + policyFile)
	require.Contains(r.t, policy, patchDay)

	bob := r.machine("bob").asUser()
	s.server.run("echo '" + bob.run("cat .ssh/id_ed25519.pub") + "' >>.ssh/authorized_keys")
	p := r.open("hand-over.md")
	p.until("redflag status", you, "alerts are sent from 2 places")
	addsBob(p, you, bob)
	bobsRootKey := bob.ownRootKey()
	yourRootKey := you.ownRootKey()

	status := p.through("keys status", bob)
	oldTimer := keyIn(status[strings.Index(status, "\npatches "):])
	p.through("systemctl disable", you)
	you.destroy()

	const setup = "redflag patches setup"
	bob.runsStandbyLine(p.with(setup, setup+" --yes"+mailFlags).through(setup, bob))
	bob.run("sudo systemctl start redflag-patches") // it joins the first run
	p.until("policies show", bob, `(?s)Timer: .*bob.*verified`)
	require.Equal(r.t, policy, bob.run("cat "+policyFile), "patch day, soak and all else are as before")
	p.with("OLD_KEY", oldTimer).through("operator revoke founder", bob)
	bob.run("redflag audit --who founder")

	s.source.run("sh distribution.sh openssl=3.0.23-1")
	require.Contains(r.t, p.through("patches fix", bob), "soak 2s")
	require.Equal(r.t, []string{"3.0.23-1", "3.0.23-1"}, []string{s.canary.version("openssl"), s.other.version("openssl")})
	before := s.canary.run(rootOnMachine)
	p.rest(bob)

	// Machines accept this set only under the renewed root.
	s.source.run("sh distribution.sh openssl=3.0.24-1 scale=3")
	bob.run("redflag patches scan; redflag patches approve 2099-01 --security --rehearse-within 0; redflag rollout create 2099-01 --to all --watch")
	for _, till := range tills {
		require.Equal(r.t, []string{"3.0.24-1", "1"}, []string{till.version("openssl"), till.version("scale")}, till.name)
		root := till.run(rootOnMachine)
		require.NotEqual(r.t, before, root)
		require.Contains(r.t, root, `"signatures":[{"keyid":"`+bobsRootKey)
		require.NotContains(r.t, root, yourRootKey)
	}
	bob.run("sudo systemctl start redflag-patches; sudo systemctl is-active redflag-patches.timer; sudo systemctl is-active redflag-notify")
	s.server.run("systemctl is-active redflag-standby")
	bob.await("redflag status", "(?s)^Nothing needs attention.*alerts are sent from 2 places")

	leavesNothingBehind(bob)
}

// leavesNothingBehind removes RedFlag from an operator's computer that runs the timer and the notifier.
func leavesNothingBehind(computer *machine) {
	computer.open("uninstall.md").skipTo("rm -rf /var/lib/private/redflag-node").skipTo("apt purge").rest(computer)
	require.Empty(computer.t, computer.run("sudo find /etc /usr/bin /var/lib /var/cache ~/.config ~/.cache -maxdepth 4 -name '*redflag*' ! -path '/var/cache/redflag-tests*'"))
	require.Empty(computer.t, computer.run("sudo systemctl list-units --state active --no-legend 'redflag*'"))
}

func (m *machine) ownRootKey() string {
	id := keyIn(m.run(`redflag keys status | awk '$1 == "root" && $6 == "here"'`))
	require.NotEmpty(m.t, id)
	return id
}

// rootOnMachine prints the root that an agent trusts.
const rootOnMachine = "find /var/lib/redflag-agent -name root.json -exec cat {} +"

// patchedExceptTheScale follows the tutorial with a patch day and a soak of its own, and excludes one package.
func (s shop) patchedExceptTheScale(r *reader) (you *machine) {
	tills := []*machine{s.canary, s.other}
	s.source.run("sh distribution.sh scale=1")
	for _, till := range tills {
		till.installFromSource("scale")
	}
	s.source.run("sh distribution.sh scale=2")
	you = s.laptop(r)
	enrol := startsTheCluster(you).take()
	for _, till := range tills {
		till.run("apt-get -qq update")
		you.run(strings.Replace(enrol, "till-1", till.name, 1))
	}
	you.await("redflag mirror origins", "^deb.example.org")
	you.run("redflag patches exclude scale --to all --reason 'the tills need version 1'")
	you.runsStandbyLine(you.run("redflag patches setup --yes --sources deb.example.org --canary till-1 --soak 2s --window 'daily 00:00-24:00' --when '" + patchDay + "'" + mailFlags))
	s.other.await("dpkg-query --show openssl", fixed)
	you.run("sudo systemctl start redflag-patches") // it waits for the end of the first run
	return you
}

// runsStandbyLine runs the line that the setup has printed for the server's notifier.
func (m *machine) runsStandbyLine(printed string) {
	line := regexp.MustCompile(`scp .*notify install-service.*`).FindString(printed)
	require.NotEmpty(m.t, line)
	m.run(strings.Replace(line, "ssh -t", "ssh", 1))
}

// addsBob types the three commands in terminals, and requires that only public files travel.
func addsBob(p *bookmark, you, bob *machine) {
	const bobsPassphrase = "only-bob-knows-this"
	fingerprintIn := regexp.MustCompile(`fingerprint (?:is )?([0-9a-f-]{24})`)
	fingerprints := func(screen string) (all []string) {
		for _, match := range fingerprintIn.FindAllStringSubmatch(screen, -1) {
			all = append(all, match[1])
		}
		return all
	}
	confirm := answer{prompt: "(yes/no) ", text: "yes"}

	screens := bob.inTerminal(p.take(), secret("Passphrase of", bobsPassphrase), secret("Repeat the", bobsPassphrase))
	you.fetch(".", bob.path(home+"/bob.request"))
	screens += you.inTerminal(p.take(), confirm, secret("Passphrase of", passphrase))
	bob.fetch(".", you.path(home+"/bob.reply"))
	screens += bob.inTerminal(p.take(), confirm)

	shown := fingerprints(screens)
	require.Len(p.t, shown, 4)
	require.Equal(p.t, []string{shown[0], shown[2]}, []string{shown[1], shown[3]})
	require.NotRegexp(p.t, `rfk\.|PRIVATE KEY|AGE ENCRYPTED`, bob.run("cat bob.request bob.reply"))
	bob.run("export REDFLAG_PASSPHRASE=" + bobsPassphrase)
}

// destroy ends a container with all its processes and files.
func (m *machine) destroy() {
	container := m.system
	if user, ok := container.(ordinaryUser); ok {
		container = user.root
	}
	require.NoError(m.t, container.(*systemdtest.Machine).Holder.Process.Kill())
	m.machines = slices.DeleteFunc(m.machines, func(other *machine) bool { return other.name == m.name })
}
