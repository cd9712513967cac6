package manual

import (
	"regexp"
	"runtime"

	"github.com/stretchr/testify/require"
)

// deploysServices runs nodes and agents as the services of the package, from their first start to
// their removal.
func deploysServices(r *reader) {
	you, eu1, us1, kiosk := r.machine("you"), r.machine("eu1"), r.machine("us1"), r.machine("kiosk-17")
	spare := r.machine("spare")

	p := r.open("deployment.md").skipTo("node validate")
	eu1.write("/etc/redflag/node.yaml", p.file("id: eu1"))
	p.through("enable --now", eu1)
	you.operate(eu1)
	p.through("redflag nodes", eu1)
	you.run("redflag keys init")

	joinsAfterAFalseStart(you, us1)
	you.awaitNode("us1", "voter")
	printed := p.through("--seats 500", you)
	p.with("rf1.…", tokenIn(printed)).through("agent enrol", kiosk)
	kiosk.run("sudo " + withSystem(lineIn(printed)))
	you.awaitAgent("kiosk-17")

	spare.write("/etc/redflag/agent.yaml", p.file("site: berlin"))
	p.with("rf1.…", tokenIn(p.through("--allow-label", you))).through("enable --now", spare)
	you.awaitAgent("spare")
	require.Contains(r.t, p.through("redflag agents", you), "spare")
	p.through("reset-identity", spare)
	you.run("redflag agents revoke spare")
	spare.run("cp /usr/bin/redflag /usr/local/bin; hash -r")
	removal := r.open("uninstall.md").skipTo("apt purge")
	removal.through("apt purge", spare)
	p.through("install-service", spare)
	you.awaitAgent("spare")
	spare.run("systemctl stop redflag-agent")
	you.run("redflag agents revoke spare")
	r.open("keys.md").through("operator renew", you)

	notifies(you)
	upgrades(you, kiosk, us1, eu1)
	losesNodes(you, eu1, us1, spare)

	removal.through("rm -rf", us1)
	require.Empty(r.t, us1.run("find /etc /usr/bin /var/lib -maxdepth 4 -name '*redflag*'"))
}

// joinsAfterAFalseStart first gives a second server the command of the first, so that it creates a cluster of its own.
func joinsAfterAFalseStart(you, us1 *machine) {
	const install = "redflag node install-service --mesh-advertise us1.example.org"
	us1.run(install)
	join := install + " --region us-east --join eu1.example.org --token - <<<" + tokenIn(you.run("redflag token create --kind node"))
	const data = "/var/lib/redflag-node"
	require.Contains(you.t, us1.run("! "+join), "move "+data+" away")
	us1.run("systemctl stop redflag-node; mv " + data + " former-cluster")
	us1.run(join)
}

func notifies(you *machine) {
	p := you.open("events.md")
	you.write("/usr/sbin/sendmail", "#!/bin/sh\ncat >>/var/mail/ops")
	you.run("chmod +x /usr/sbin/sendmail; install -o daemon /dev/null /var/mail/ops")
	you.write("/etc/redflag/notify.yaml", p.file("mail:"))
	p.rest(you)
	you.run("grep ops@example.org /var/mail/ops")
	you.await("systemctl is-active redflag-notify", "^active")
}

// upgrades installs the same binary as the version 1.2.0.
func upgrades(you, kiosk *machine, nodes ...*machine) {
	deb := "redflag_1.2.0-1_" + runtime.GOARCH + ".deb"
	you.run(`dpkg-deb --raw-extract dist/*.deb next; sed -i 's/^Version: .*/Version: 9:1.2.0-1/' next/DEBIAN/control
dpkg-deb -Znone --build next ` + deb + `; install -D /usr/bin/redflag arm64/redflag; cp /usr/bin/redflag .
redflag agents label kiosk-17 ring=canary`)
	open := func() *bookmark { return you.open("upgrade.md").with("amd64", runtime.GOARCH) }
	open().mayWarn("redflag health", you)
	for _, node := range nodes {
		node.fetch(".", you.path(home+"/"+deb))
		open().skipTo("apt install").through("restart", node)
		you.await(hurry, ".")
	}
	you.run("cp .config/redflag/operator.json .")
	// The fleet has one architecture.
	open().with("arch=arm64", "arch="+runtime.GOARCH).
		skipTo("restart").skipTo("redflag nodes").rest(you)
	you.open("upgrade-notes.md").rest(you)
	kiosk.run("dpkg-query --show redflag | grep 1.2.0-1")
}

// losesNodes replaces eu1, and then recovers and restores the cluster from us1 alone.
func losesNodes(you, eu1, us1, third *machine) {
	p := you.open("cluster.md").with("10.0.0.5", eu1.ip).with("10.2.0.5", third.ip)
	p.with("rf1.…", tokenIn(p.through("--kind node", you))).start("--non-voter", third)
	p.until("redflag nodes", you, "^ap-1 .* non-voter +alive ")
	third.stop()
	third.start("redflag node --id ap-1 --region ap-south --data-dir /var/lib/redflag-node --api-listen 0.0.0.0:7421 --mesh-listen " + third.ip + ":7420")
	you.awaitNode("ap-1", "voter")
	p.through("remove_dead_after", you)

	eu1.run("systemctl stop redflag-node; rm -r /var/lib/redflag-node/*")
	you.run("export REDFLAG_SERVER=https://us1.example.org:7421")
	you.await(hurry, ".")
	token := tokenIn(p.through("--kind node", you))
	eu1.inTerminal(p.take(), pasteToken(token))
	eu1.run("systemctl is-active redflag-backup.timer")
	you.awaitNode("eu1", "voter")
	p.with("eu-west-2", "eu1").before("node recover", you)
	you.run("redflag snapshot save redflag.snapshot; redflag audit --verify --server $REDFLAG_SERVER")

	eu1.run("systemctl stop redflag-node")
	third.stop()
	you.run("{ redflag health --json --server $REDFLAG_SERVER || true; } | grep applied_index")
	us1.run("systemctl stop redflag-node")
	p.rest(us1)
	us1.run("systemctl start redflag-node")
	you.awaitNode("us1", "leader")

	us1.fetch("../../backup", you.path(home+"/redflag.snapshot"))
	us1.run("head -c 24 /dev/urandom | base64 >/etc/redflag/backup.passphrase")
	you.open("backup.md").skipTo("0 3").with("0 3 * * * ", "").through("redflag backup", us1)
	us1.run("systemctl stop redflag-node")
	start := regexp.MustCompile(`sudo redflag node install-service .*`)
	us1.run(start.FindString(you.open("backup.md").skipTo("sudo redflag snapshot restore").through("restore", us1)))
	you.awaitNode("us1", "leader")
	us1.run("systemctl stop redflag-node; rm -r /var/lib/redflag-node /etc/redflag/node.yaml")
	restored := you.open("backup.md").skipTo("sudo redflag restore").through("restore", us1)
	us1.run(start.FindString(restored))
	you.awaitNode("us1", "leader")
	you.awaitAgent("kiosk-17")
}
