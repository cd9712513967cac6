package manual

import (
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/internal/base/text"
)

const (
	tutorial   = "first-patch-day.md"
	passphrase = "only-an-example"
	mailRelay  = "smtp+insecure://mail.example.org"

	outdated = "3.0.15-1" // versions of openssl
	fixed    = "3.0.22-1"
)

// shop has two machines that lack a security update, their package source, and a server. None has RedFlag,
// and like new cloud instances the machines have no package lists.
type shop struct{ source, server, canary, other *machine }

func newShop(r *reader) shop {
	r.needs("apt-ftparchive", "gpg", "busybox")
	s := shop{source: r.bareMachine("deb"), server: r.bareMachine("eu1"), canary: r.bareMachine("till-1"), other: r.bareMachine("till-2")}
	s.source.fetch(".", "testdata/distribution.sh")
	s.source.run("sh distribution.sh openssl=" + outdated + "; busybox httpd -h www")
	for _, till := range []*machine{s.canary, s.other} {
		till.installFromSource("openssl")
		till.run("rm -r /var/lib/apt/lists/*")
	}
	s.source.run("sh distribution.sh openssl=" + fixed)
	return s
}

// laptop adds a mail server, and returns the shell of an ordinary user who has built the package.
func (s shop) laptop(r *reader) *machine {
	r.needs("msmtpd")
	s.source.start("msmtpd --interface=0.0.0.0 --command='cat >>mails; :'")
	r.resolve(s.source, "mail.example.org")
	you := r.bareMachine("you")
	you.fetch("dist", r.deb)
	you.fetch(".", repository+"/examples")
	return you.asUser(s.server, s.canary, s.other)
}

// followsTheTutorial types the page in a terminal, and compares the output. It changes no setting and writes no
// file, so the time is that of a new user who types fast.
func followsTheTutorial(r *reader) {
	s := newShop(r)
	s.canary.run("apt-get -qq update")
	s.other.run("apt-get -qq update")
	you := s.laptop(r)
	p := r.open(tutorial)
	require.LessOrEqual(r.t, len(p.commands), 9+1, "nine commands, and one for each machine")
	deadline := time.Now().Add(10 * time.Minute)

	p.skipTo("apt install").before("install-service", you)
	printed := you.inTerminal(p.take())

	printed = you.inTerminal(p.take(), secret("press Enter: ", credentialIn(printed)), secret("Passphrase of", passphrase), secret("Repeat the", passphrase))
	require.NotContains(r.t, printed, text.WarningPrefix)

	line := p.take()
	you.run(line)
	you.run(strings.Replace(line, "till-1", "till-2", 1))

	you.inTerminal(p.take(),
		answer{prompt: "Fetch packages from?"},
		answer{prompt: "Which archive may"},
		answer{prompt: "updates first? [auto] ", text: "till-1"},
		answer{prompt: "When may the others"},
		answer{prompt: "Monthly data caps"},
		answer{prompt: "Patch day, such as"},
		answer{prompt: "which address? [none] ", text: "you@example.org"},
		answer{prompt: "USER@mail.example.org? ", text: mailRelay},
		secret("Passphrase of", passphrase),
		answer{prompt: "Start now?"})
	require.Regexp(r.t, `(?m)^Next patch day .*\d{4}-\d\d-\d\d`, you.run("redflag status"))
	you.await("redflag status", "only you can raise the alarm")
	you.inTerminal(p.take())

	s.canary.patience = time.Until(deadline)
	s.canary.await("dpkg-query --show openssl", fixed)
	const settled = "(?s)^Nothing needs attention.*scheduled: 1, up to date: 1.*last run.*only local.*alerts are sent from 2 places"
	p.until("redflag status", you, settled)
	p.rest(you)
	require.Equal(r.t, outdated, s.other.version("openssl"), "it waits for the soak")
	s.requireSetUp(you)

	p = r.open("status.md")
	p.until("redflag status", you, settled)
	require.Contains(r.t, you.run("redflag status --json"), `"code": "scheduled"`)
	you.run("redflag status --exit-code")
	require.Contains(r.t, you.run("redflag agents --condition needs_restart"), "No agents match.")
	require.Contains(r.t, p.until("agent status", s.canary, "(?s)^Now +idle.*succeeded"), "All is well.")
}

// requireSetUp checks what must hold once the canary is patched.
func (s shop) requireSetUp(you *machine) {
	s.source.run("grep '^To: .*you@example.org' mails")
	for _, unit := range []string{"redflag-patches.timer", "redflag-notify"} {
		you.run("sudo systemctl is-enabled " + unit + "; sudo systemctl is-active " + unit)
	}
	for _, till := range []*machine{s.canary, s.other} {
		till.run(`apt-config dump APT::Periodic | grep 'Unattended-Upgrade "0"'`)
	}
	requireNoKeys(s.server, you)
}
