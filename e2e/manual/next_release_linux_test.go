package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/internal/testing/tier"
)

// These are the steps of the tutorial of 1.0.0. The policy has a patch day on each date of the timer's time zone.
const (
	oldInstall = `curl -fsS http://packages.example.org/redflag.asc -o /usr/share/keyrings/redflag.asc
curl -fsS http://packages.example.org/redflag.sources -o /etc/apt/sources.list.d/redflag.sources
apt update; apt install --yes redflag`
	oldNode = `region: eu-west
mesh-advertise: eu1.example.org:7420
mesh-listen: 0.0.0.0:7420
api-listen: 0.0.0.0:7421`
	oldPolicy = `when: daily 00:00-24:00 local
security: true
reboot: never
wave: label:ring=canary
soak: 1s`
	oldTimer = `redflag keys new timer --keys timer --plain-keys
redflag keys delegate patches --patch-sets-only --public-key timer/keys/timer.pub
redflag operator create timer --role operator --ttl 1y --out timer/operator.json
cp ~/.config/redflag/keys/*.json timer/
mv timer /var/lib/redflag-patches
systemctl enable --now redflag-patches.timer`
)

// TestFleetIsUpgradedByApt takes a fleet of 1.0.0 with a policy to this version. Its node migrates its database at the restart.
func TestFleetIsUpgradedByApt(t *testing.T) {
	if os.Getenv("REDFLAG_MANUAL") == "" {
		t.Skip("make test-manual runs this test")
	}
	tier.Release(t, "needs the packages of a released version")
	tier.Programs(t, "gpgv", "createrepo_c", "rpmsign")
	const old = "packages-df8abc3d"
	require.DirExists(t, repository+"/bin/releases/"+old, "run: make bin/releases/"+old)
	r := newReader(t, newManual(t))
	s := newShop(r)
	you := r.bareMachine("you")
	you.fetch(".", repository+"/packaging")
	you.fetch("releases", repository+"/bin/releases/"+old, filepath.Dir(r.deb))
	const sign = "packaging/sign.sh releases@example.org http://packages.example.org releases/"
	you.run("gpg --batch --passphrase '' --quick-generate-key releases@example.org rsa2048 sign never")
	you.run(sign + old + "; cp -r releases/" + old + " www; busybox httpd -h www")
	r.resolve(you, "packages.example.org")
	s.setUpOldFleet(you)
	s.patchDay(you, fixed)

	you.run("PUBLISHED=www " + sign + "dist; cp -r releases/dist/. www")
	version := strings.TrimSuffix(you.run("dpkg-deb --field www/"+filepath.Base(r.deb)+" Version"), "-1")
	const upgrade = "apt update; apt upgrade --yes"
	s.server.run(upgrade + "; systemctl restart redflag-node")
	you.await("redflag nodes", "^eu1 .*"+regexp.QuoteMeta(version))
	for _, m := range []*machine{you, s.canary, s.other} {
		m.run(upgrade)
		require.Equal(t, version+"-1", m.version("redflag"))
	}
	for _, till := range []*machine{s.canary, s.other} {
		you.await("redflag agents show "+till.name+" --json", `"version": "`+regexp.QuoteMeta(version)+`"`)
	}
	you.run("systemctl is-active redflag-patches.timer")
	s.source.run("sh distribution.sh openssl=3.0.23-1")
	you.moveTo("Etc/GMT-12") // 24 hours later
	for _, till := range []*machine{s.canary, s.other} {
		till.run("apt-get update") // as apt's timer does in that time; the agent leaves fresh lists alone
	}
	s.patchDay(you, "3.0.23-1")
}

func (s shop) setUpOldFleet(you *machine) {
	s.source.run("sh distribution.sh xz-utils=5 zstd=1") // apt keeps a package back if no source has what it newly recommends
	for _, m := range []*machine{you, s.server, s.canary, s.other} {
		m.installFromSource("xz-utils")
		m.run(oldInstall)
		require.Equal(m.t, "1.0.0-1", m.version("redflag"))
	}
	s.server.write("/etc/redflag/node.yaml", oldNode)
	s.server.run("systemctl enable --now redflag-node")
	you.operate(s.server)
	you.run("redflag keys init")
	you.run("redflag mirror origins --allow deb.example.org,packages.example.org," + s.source.ip + "," + you.ip)
	token := tokenIn(you.run("redflag token create --seats 2"))
	for _, till := range []*machine{s.canary, s.other} {
		till.run("redflag agent enrol --node eu1.example.org:7420 --region eu-west --system --token - <<<" + token)
		you.awaitAgent(till.name)
	}
	you.run("redflag agents label till-1 ring=canary")
	you.write("/etc/redflag/policies/daily.yaml", oldPolicy)
	you.moveTo("Etc/GMT+12")
	you.run(oldTimer)
}

// moveTo changes the date on which policies run, because the clock of a container cannot be set.
func (m *machine) moveTo(zone string) { m.write("/etc/redflag/patches.env", "TZ="+zone) }

// patchDay starts the policy as its timer does, and waits until both machines have a version of openssl.
func (s shop) patchDay(you *machine, version string) {
	you.run("systemctl start redflag-patches")
	for _, till := range []*machine{s.canary, s.other} {
		till.await("dpkg-query --show openssl", version)
	}
	you.await("redflag compliance", "100 ?%")
	you.awaitAgent(s.other.name)
}
