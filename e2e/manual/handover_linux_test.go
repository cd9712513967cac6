package manual

import (
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
)

const (
	patchDay  = "first monday 06:00-09:00 Europe/Berlin"
	mailFlags = " --mail you@example.org --smtp " + mailRelay
)

// handsOver moves everything from the tutorial's laptop to Bob's computer, and destroys the laptop.
func handsOver(r *reader) {
	s := newShop(r)
	tills := []*machine{s.canary, s.other}
	you := s.patched(r)
	bob := r.machine("bob").asUser()
	p := r.open("hand-over.md")
	addsBob(p, you, bob)
	bobsRootKey := bob.ownRootKey()
	yourRootKey := you.ownRootKey()

	you.destroy()
	p.through("operator revoke founder", bob)
	bob.run("redflag audit --who founder")

	s.source.run("sh distribution.sh openssl=3.0.23-1")
	p.through("patches fix", bob)
	require.Equal(r.t, []string{"3.0.23-1", "3.0.23-1"}, []string{s.canary.version("openssl"), s.other.version("openssl")})
	before := s.canary.run(rootOnMachine)
	p.rest(bob)

	// Machines accept this set only under the renewed root.
	s.source.run("sh distribution.sh openssl=3.0.24-1 scale=3")
	bob.run("redflag patches scan; redflag patches approve 2099-01 --security --except scale --rehearse-within 0; redflag rollout create 2099-01 --to all --watch")
	for _, till := range tills {
		require.Equal(r.t, []string{"3.0.24-1", "1"}, []string{till.version("openssl"), till.version("scale")}, till.name)
		root := till.run(rootOnMachine)
		require.NotEqual(r.t, before, root)
		require.Contains(r.t, root, `"signatures":[{"keyid":"`+bobsRootKey)
		require.NotContains(r.t, root, yourRootKey)
	}
}

func (m *machine) ownRootKey() string {
	id := keyIn(m.run(`redflag keys status | awk '$1 == "root" && $6 == "here"'`))
	require.NotEmpty(m.t, id)
	return id
}

// rootOnMachine prints the root that an agent trusts.
const rootOnMachine = "find /var/lib/redflag-agent -name root.json -exec cat {} +"

// patched follows the tutorial with a patch day and a soak of its own.
func (s shop) patched(r *reader) (you *machine) {
	tills := []*machine{s.canary, s.other}
	s.source.run("sh distribution.sh scale=1")
	for _, till := range tills {
		till.installFromSource("scale")
	}
	you = s.laptop(r)
	enrol := startsTheCluster(you).take()
	for _, till := range tills {
		till.run("apt-get -qq update")
		you.run(strings.Replace(enrol, "till-1", till.name, 1))
	}
	you.await("redflag mirror origins", "^deb.example.org")
	you.run("redflag patches setup --yes --sources deb.example.org --canary till-1 --soak 2s --window 'daily 00:00-24:00' --when '" + patchDay + "'" + mailFlags)
	s.other.await("dpkg-query --show openssl", fixed)
	you.run("sudo systemctl start redflag-patches") // it waits for the end of the first run
	return you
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
