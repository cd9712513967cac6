package manual

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

// website is packages.example.org, with what make release has built.
type website struct {
	*machine
	sites   string // see harness.Website
	version string // the newest that it offers
}

func newWebsite(t *testing.T, site string) *website {
	t.Helper()
	sites := harness.Website(t)
	r := newReader(t, &manual{pages: loadPages(t)})
	r.needs("busybox")
	w := &website{machine: r.bareMachine("packages", sites), sites: sites}
	w.run("mkdir www; busybox httpd -h www")
	w.upload(site)
	return w
}

func (w *website) upload(site string) {
	w.run("cp --recursive --symbolic-link --remove-destination " + w.sites + "/" + site + "/* www")
	w.version = w.run(`sed -n 's/.* redflag_\(.*\)\.cdx\.json/\1/p' www/SHA256SUMS`)
}

// damage changes one byte in each file whose path matches a pattern.
func (w *website) damage(pattern string) {
	w.run(`for file in $(find www -type l -path '` + pattern + `'); do
  cp --remove-destination "$(readlink $file)" $file
  at=$(($(stat --format %s $file) / 3))
  dd if=$file skip=$at bs=1 count=1 status=none | tr '\000-\377' '\001-\377\000' | dd of=$file seek=$at bs=1 conv=notrunc status=none
done`)
}

// instructions opens the page that says how to install from the site, at the command that downloads a file.
func (w *website) instructions(file string) *bookmark {
	return w.open("deployment.md").with("https://packages.example.org", "http://packages.example.org").skipTo(file)
}

func (m *machine) requireRedFlag(version string) {
	require.Equal(m.t, version, strings.Fields(m.run("redflag version"))[1], m.name)
}

func TestWebsiteInstallsOnlyWhatIsSigned(t *testing.T) {
	for _, manager := range []struct {
		name, file, prepare string
		refusals            map[string]string // what it says about each damaged file
	}{{
		name: "apt", file: "redflag.asc",
		prepare:  "rm -rf /var/lib/apt/lists/* /var/cache/apt/archives/partial/*",
		refusals: map[string]string{"*/InRelease": "BADSIG|is not signed", "*/binary-*": "Hash Sum mismatch", "*.deb": "Hash Sum mismatch"},
	}, {
		name: "dnf", file: "redflag.repo",
		prepare:  `rm -rf /var/cache/dnf; mkdir -p /etc/yum.repos.d; printf '[main]\nassumeyes=1\n' >/etc/dnf/dnf.conf`,
		refusals: map[string]string{"*/repomd.xml": "(?i)bad .*signature", "*primary*": "(?i)checksum", "*.rpm": "(?i)checksum"},
	}} {
		t.Run(manager.name, func(t *testing.T) {
			w := newWebsite(t, "next")
			w.needs(manager.name)
			till := w.bareMachine("till-1")
			install := func() (output string, ok bool) {
				till.run(manager.prepare)
				p := w.instructions(manager.file)
				var commands []string
				for last := p.find("install redflag"); p.next <= last; {
					commands = append(commands, p.take())
				}
				return till.try(strings.Join(commands, "\n"))
			}
			for pattern, refusal := range manager.refusals {
				w.damage(pattern)
				output, ok := install()
				require.False(t, ok, "%s\n%s", pattern, output)
				require.Regexp(t, refusal, output, pattern)
				till.run("test ! -e /usr/bin/redflag")
				w.upload("next")
			}
			output, ok := install()
			require.True(t, ok, output)
			till.requireRedFlag(w.version)
			till.run("redflag node install-service --mesh-advertise till-1.example.org; systemctl is-active redflag-node")
		})
	}
}

// TestWebsiteUpgradesAFleet sets up the tutorial's fleet with the last release, and upgrades its packages in the guide's order.
func TestWebsiteUpgradesAFleet(t *testing.T) {
	w := newWebsite(t, "previous")
	s := newShop(w.reader)
	you := w.bareMachine("you")
	tills := []*machine{s.canary, s.other}
	everyone := []*machine{s.server, you, s.canary, s.other} // in the order of an upgrade
	w.instructions("redflag.asc").onEach("apt install", everyone)
	for _, m := range everyone {
		m.requireRedFlag(w.version)
	}
	s.fill(w, you)
	stored := you.storedData()
	audit := you.run("redflag audit --json | jq -c '.[]'")

	w.upload("next")
	for _, m := range everyone {
		m.run("apt update; apt install --yes redflag")
		m.requireRedFlag(w.version)
		if m == s.server {
			m.run("systemctl restart redflag-node")
			you.await("redflag nodes", "^eu1 .* leader +alive .*"+regexp.QuoteMeta(w.version))
		}
	}
	for _, till := range tills {
		you.await("redflag agents show "+till.name+" --json", `"version": "`+regexp.QuoteMeta(w.version)+`"`)
	}
	require.Equal(t, stored, you.storedData())
	you.run("redflag audit --verify")
	require.Subset(t, strings.Split(you.run("redflag audit --json | jq -c '.[]'"), "\n"), strings.Split(audit, "\n"))

	// The keys, the policy and the payload of the last release still work.
	s.source.run("sh distribution.sh openssl=3.0.23-1")
	you.run("systemctl is-active redflag-patches.timer; systemctl is-active redflag-notify")
	you.run("redflag patches fix openssl --yes")
	for _, till := range tills {
		require.Equal(t, "3.0.23-1", till.version("openssl"))
	}
	w.enrolsARMUnderQemu(you).await("cat data/artifacts/prices/current/prices.csv", "tea,2.50")
}

// fill sets up patching, lets it patch both machines, and rolls out a file.
func (s shop) fill(w *website, you *machine) {
	you.needs("msmtpd", "jq")
	s.source.start("msmtpd --interface=0.0.0.0 --command='cat >>mails; :'")
	you.resolve(s.source, "mail.example.org")
	credential := credentialIn(s.server.run("redflag node install-service --mesh-advertise eu1.example.org"))
	you.run("export REDFLAG_PASSPHRASE=" + passphrase)
	you.run("redflag keys init --credential - <<<" + credential)
	you.run(hurry)
	line := lineIn(you.run("cat ~/.config/redflag/enrol.sh"))
	for _, till := range []*machine{s.canary, s.other} {
		till.run("apt-get -qq update\n" + line)
		you.awaitAgent(till.name)
	}
	sources := strings.Join([]string{"deb.example.org", s.source.ip, "packages.example.org", w.ip}, ",")
	you.run("redflag patches setup --yes --start --sources " + sources + " --canary till-1 --soak 2s --window 'daily 00:00-24:00'" + mailFlags)
	s.other.await("dpkg-query --show openssl", fixed)
	you.await("redflag rollout list --json | jq '[.[].state == \"running\"] | any'", "false")
	you.run(`redflag agents label till-2 role=till
echo tea,2.50 >prices.csv; redflag publish prices.csv --name prices --version 1
redflag rollout create prices --version 1 --to all --watch`)
}

// storedData returns what the operator has stored in the cluster, and what has become of it.
func (m *machine) storedData() string {
	data := m.run(`redflag agents --json | jq -c '.[] | {id, region, labels}'
redflag artifacts --json | jq -c '.[] | {name, version, sha256}'
redflag rollout list --json | jq -c '.[] | select(.kind != "scan") | {id, kind, state, created_at}'
redflag operator list --json | jq -c '.[] | {id, role}'
redflag settings --json | jq -c '{values, layers}'`)
	require.NotContains(m.t, data, "null")
	return data
}

// enrolsARMUnderQemu verifies the archive for arm64 as the manual says, and runs an agent from it.
func (w *website) enrolsARMUnderQemu(you *machine) *machine {
	w.needs("qemu-aarch64")
	pi := w.bareMachine("pi")
	archive := "redflag_" + w.version + "_linux_arm64.tar.gz"
	pi.run("curl -fsS --remote-name-all http://packages.example.org/{SHA256SUMS,SHA256SUMS.asc,redflag.asc," + archive + "}")
	require.Contains(w.t, w.open("release.md").through("sha256sum", pi), archive+": OK")
	pi.run("tar xf " + archive)
	token := tokenIn(you.run("redflag token create"))
	pi.start("qemu-aarch64 redflag-*/bin/redflag agent --data-dir data --node eu1.example.org:7420 --region default --token " + token)
	you.await("redflag agents --select arch=arm64", "^pi ")
	return pi
}
