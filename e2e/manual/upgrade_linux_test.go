package manual

import (
	"github.com/stretchr/testify/require"
)

// upgradesDebian takes a machine with two packages from Debian 12 to 13.
func upgradesDebian(r *reader) {
	r.needs("apt-ftparchive", "gpg", "busybox")
	you := r.machine("eu1")
	source := r.bareMachine("deb") // before the node starts: a Go program keeps /etc/hosts for five seconds
	you.cluster()
	source.fetch(".", "testdata/distribution.sh")
	source.run(`SUITE=bookworm sh distribution.sh base-files=12 nginx-common=1.22
SUITE=trixie sh distribution.sh base-files=13 nginx-common=1.26
busybox httpd -h www`)
	till := r.machine("till-1")
	till.run("rm -rf /etc/nginx /etc/apt/preferences.d/*; ln -sf ../usr/lib/os-release /etc/os-release")
	till.installFromSuite("bookworm", "base-files nginx-common")
	till.run("echo edited >/etc/nginx/nginx.conf")
	you.run("redflag settings set mirror.origins=deb.example.org," + source.ip)
	you.enrol(till, "role=till --label ring=canary")
	you.run("redflag patches scan")

	p := r.open("release-upgrade.md").with("nginx.service", "redflag-agent.service --reboot never") // a container cannot restart
	p.through("patches approve", you)
	rollout := rolloutIn(p.rest(you))
	you.await("redflag commands show "+rollout+":till-1", "succeeded")
	require.Equal(r.t, "1.26", till.version("nginx-common"))
	till.run("grep trixie /etc/apt/sources.list; grep -r bookworm /var/backups/redflag-apt-bookworm; grep edited /etc/nginx/nginx.conf")
	require.Contains(r.t, you.run("! redflag rollout rollback "+rollout), "no rollback")
	you.run("redflag rollout abort " + rollout)
}
