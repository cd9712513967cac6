package manual

import (
	"github.com/stretchr/testify/require"
)

// patchesMachines moves a machine to RedFlag, and holds four patch days, one of which halts.
func patchesMachines(r *reader) {
	r.needs("apt-ftparchive", "gpg", "busybox")
	you, kiosk, source := r.machine("eu1"), r.machine("kiosk-17"), r.bareMachine("deb")
	you.cluster()
	source.fetch(".", "testdata/distribution.sh")
	source.run("sh distribution.sh openssl=3.0.15-1 libssl3=3.0.15-1 xz-utils=5.6.1-1 linux-image-generic=1 shop=2.3-1; busybox httpd -h www")
	kiosk.installFromSource("openssl libssl3 xz-utils linux-image-generic shop")
	release := func(packages string) {
		source.run("sh distribution.sh " + packages)
		kiosk.run("rm /var/lib/apt/lists/*Release; apt-get -qq update")
	}
	version := kiosk.version

	release("openssl=3.0.17-1 libssl3=3.0.17-1")
	kiosk.run("find /var/lib/apt -exec touch --date '30 days ago' {} +")
	p := r.open("migrating.md")
	kiosk.run(withSystem(lineIn(p.through("token create", you))))
	you.awaitAgent("kiosk-17")
	require.Regexp(r.t, `(?s)3.0.17-1.*warning: .* old package lists`, p.rest(you))
	r.open("automatic-updates.md").through("create no-unattended", you)
	kiosk.run(`apt-config dump APT::Periodic | grep 'Unattended-Upgrade "0"'`)

	p = r.open("packages.md")
	p.before("sudo", you)
	you.run("redflag mirror origins --allow " + source.ip) // the source is in our own network
	p.through("sudo", kiosk)
	p.rest(you)

	you.run("redflag agents label kiosk-17 role=kiosk; redflag agents outdated; redflag patches scan")
	r.open("patching.md").skipTo("patches fix").rest(you)
	require.Equal(r.t, "3.0.17-1", version("openssl"))

	release("openssl=3.0.22-1 libssl3=3.0.22-1")
	you.run("redflag patches scan")
	you.await("redflag patches", "^libssl3 .*CVE-2026-54874.*\nopenssl .*CVE-2026-54874")
	r.open("inventory.md").rest(you)
	require.Equal(r.t, "3.0.22-1", version("libssl3"))

	release("openssl=3.0.23-1 shop=2.4-1")
	actsAfterAHalt(you, kiosk)
	excludesADriver(you)

	release("xz-utils=5.6.3-1 linux-image-generic=2")
	p = r.open("patching.md").skipTo("patches scan").with(`"sat`, `"`+closedDay())
	canaries := rolloutIn(p.through("--watch", you))
	require.Equal(r.t, []string{"5.6.3-1", "1"}, []string{version("xz-utils"), version("linux-image-generic")})
	p.through("--success-threshold", you)
	you.run("redflag patches prefetch 2026-12 --to all --window '" + closedDay() + " 20:00-22:00'")
	p = r.open("bad-update.md").with("r-01M2", canaries).skipTo("r-01M2")
	rollback := p.through("rollout rollback", you)
	p.rest(you)
	you.awaitRollout(rollback)
	you.run("redflag settings unset --agent kiosk-17 maintenance.windows")
	require.Equal(r.t, "5.6.1-1", version("xz-utils"))

	you.run("export REDFLAG_TOKEN=$(redflag token create --kind node)")
	you.start("redflag node --id ap1 --region ap-south --data-dir ap1 --mesh-listen " + you.ip + ":7430 --api-listen 127.0.0.1:7431 --join eu1.example.org:7420 --non-voter")
	you.awaitNode("ap1", "non-voter")
	you.await("redflag mirror fetch http://deb.example.org/pool/linux-image-generic_2_all.deb --region ap-south", ".")
	you.run("redflag mirror verify; redflag patches sets")
	you.await("redflag logs --agent kiosk-17 --grep content", "name=xz-utils_5.6.3-1_all.deb")
	kiosk.run("sudo redflag agent packages disable")
}

// actsAfterAHalt rolls out a set whose version of shop fails the health check, and then follows the page.
func actsAfterAHalt(you, kiosk *machine) {
	kiosk.write("/usr/bin/shop-selftest", "#!/bin/sh\ndpkg-query --show shop | grep -F 2.3-1")
	kiosk.run("chmod +x /usr/bin/shop-selftest")
	you.run(`redflag patches scan
redflag patches approve 2027-01 --security --check command:shop-selftest --check-within 2s --yes
redflag rollout create 2027-01 --to all --rollout-id r-01K9`)
	you.await("redflag patches sets", "^blocked: ")

	p := you.open("bad-update.md")
	p.through("rollout show", you)
	require.Regexp(you.t, `(?s)left out by exclusion \d: shop 2.4-1.*this set has blocked versions: openssl 3.0.23-1`, p.through("approve 2027-01.1", you))
	p.through("create 2027-01.1", you)
	require.Equal(you.t, []string{"3.0.23-1", "2.3-1"}, []string{kiosk.version("openssl"), kiosk.version("shop")})
	you.await("redflag patches sets", "^blocked: shop 2.4-1$")
	p.through("rollout resume", you)
}

// excludesADriver follows an exception and the exclusion of shop, which have taken the first two IDs.
func excludesADriver(you *machine) {
	require.Regexp(you.t, `scale-driver .* withdrawn by`, you.open("exclude.md").rest(you))
	you.run("redflag patches exclude --withdraw 2") // the next page approves shop
}

// installFromSource installs packages from the source that testdata/distribution.sh has made on the machine deb.
func (m *machine) installFromSource(packages string) { m.installFromSuite("stable", packages) }

func (m *machine) installFromSuite(suite, packages string) {
	m.run(`curl -fsS -o /etc/apt/trusted.gpg.d/example.gpg http://deb.example.org/key.gpg
echo 'deb http://deb.example.org ` + suite + ` main' >/etc/apt/sources.list
apt-get -qq update; apt-get -qq install ` + packages)
}

func (m *machine) version(name string) string {
	return m.run("dpkg-query --show --showformat='${Version}' " + name)
}
