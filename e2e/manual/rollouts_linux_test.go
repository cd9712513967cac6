package manual

import "github.com/stretchr/testify/require"

// steersRollouts publishes every kind of payload, and sends every kind of command.
func steersRollouts(r *reader) {
	r.needs("aria2c")
	you, kiosk, device := r.machine("eu1"), r.machine("kiosk-17"), r.machine("device")
	you.cluster()
	you.enrol(kiosk, "ring=canary,role=kiosk")
	you.fetch(".", "testdata/payloads.sh")
	you.run("sh payloads.sh")

	rollsOutAndBack(you, kiosk)
	repeatsAFailure(you)

	r.open("bundles.md").rest(you)
	you.run(`redflag rollout create feature --version 3 --to all --watch
redflag publish feature.tar --name feature --version 4 --type exec
redflag rollout create feature --version 4 --to all --rollout-id feature-4 --watch
redflag rollout rollback feature-4 --watch`)
	r.open("modules.md").rest(you)
	r.open("windows.md").rest(you)
	runsAService(you, kiosk)
	you.run("cp /usr/bin/true till")
	r.open("payloads.md").with("n3", "eu1").rest(you)
	you.run("redflag rollout create till@1 --to agent:kiosk-17 --watch") // its check would fail on the device, which enrols later

	p := r.open("machines.md")
	p.until("agents show", you, "^package lock +free")
	p.before("sudo", you)
	p.through("sudo", kiosk)
	collected := p.through("collect-logs", you)
	you.awaitRollout(collected)
	p.with("4bf92f3577b34da6a3ce929d0e0e4736", correlationIn(collected))
	you.awaitRollout(p.through("agents run", you))
	kiosk.run("ls /run/clean-1-run")

	d := r.open("devices.md").with("10.0.0.5", you.ip).with("rf1.…", tokenIn(you.run("redflag token create --label role=gateway")))
	d.through("install-service", device)
	you.awaitAgent("device")
	d.through("--type rauc", you)
	d.with("--version 8", "--version 9").rest(you) // a fleet has one or the other
	p.rest(you)
	device.await("cat /data/redflag/artifacts/app/current/app.bin", "1.4.0")

	servesOtherPrograms(you)
}

func rollsOutAndBack(you, kiosk *machine) {
	you.run(`for v in 1.2.0 1.3.0 1.4.0; do echo $v >app.bin; redflag publish app.bin --name app --version $v; done
for v in 1.2.0 1.3.0; do redflag rollout create app --version $v --to all --rollout-id app-$v --watch; done
redflag artifacts show app 1.4.0`)
	p := you.open("rollouts.md")
	tonight := rolloutIn(p.with("mon-fri", closedDay()).through("--window", you))
	require.Contains(you.t, p.through("--dry-run", you), "nothing was created")
	m := you.open("maintenance.md").with("mon-fri", closedDay())
	m.with("sat,sun", "sun-sat") // later pages give the kiosk the label of the tills, on any day of the week
	m.with("2026-12-15..2027-01-06", "2020-12-15..2021-01-06").through("maintenance.freeze", you)
	m.skipTo("--for 1h").through("--for 1h", you)
	you.run("redflag settings unset maintenance.windows --agent kiosk-17")
	you.run("redflag publish app.bin --name charts --version 7")
	charts := rolloutIn(m.with("role=ship", "role=kiosk").with("sun 02", closedDay()+" 02").through("--fetch-ahead", you))
	you.await("redflag rollout show "+charts, "ready to change: 1 of 1")
	you.open(m.path).with("site=berlin", "role=kiosk").skipTo("redflag upcoming").through("redflag upcoming", you)
	m.through("agent hold", kiosk)
	you.await("redflag agents show kiosk-17", "stocktaking")
	kiosk.run("sudo redflag agent hold --release")
	require.Contains(you.t, you.run("redflag token create --allow-reboot"), " --system --allow-reboot ")
	now := rolloutIn(you.run("redflag rollout create app --version 1.4.0 --to all --watch"))
	p.skipTo("redflag desired") // repeatsAFailure types the example of a failure
	require.Contains(you.t, p.with("r-01K9", now).through("rollout rollback", you), "aborted too: "+tonight)
	const installed = "cat /var/lib/redflag-agent/artifacts/app/current/app.bin"
	require.Equal(you.t, "1.3.0", kiosk.run(installed))
	p.with("r-01M2", "app-1.3.0").through("--to agent:kiosk-17", you)
	require.Equal(you.t, "1.2.0", kiosk.run(installed))
}

// repeatsAFailure types what the manual's sentences say about rollouts that fail or wait.
func repeatsAFailure(you *machine) {
	you.start("redflag events --follow >events.txt")
	you.run(`redflag publish app.bin --name broken --version 1 --check command:false --check-within 1s
redflag rollout create broken --version 1 --to agent:kiosk-17 --no-retry --rollout-id fails`)
	you.await("cat events.txt", "broken")
	you.stop()
	you.open("rollouts.md").skipTo("commands show").through("commands show", you)
	you.run(`redflag events resolve $(redflag events | awk '/broken/ { print $1 }')
redflag rollout pause broken
! redflag commands retry fails:kiosk-17
redflag commands retry fails:kiosk-17 --anyway
redflag desired remove fails
redflag rollout create --kind scan --to all --gate disk=900GiB --rollout-id waits
redflag rollout pause waits
redflag rollout resume waits
redflag commands cancel waits:kiosk-17
redflag commands list`)
}

// servesOtherPrograms starts the node by hand, with the flags for BitTorrent clients and for a collector.
func servesOtherPrograms(you *machine) {
	const usual = "--config /etc/redflag/node.yaml --data-dir /var/lib/redflag-node"
	p := you.open("standard-clients.md").with("10.0.0.5", you.ip).with("…", usual)
	p.before("redflag node", you)
	you.run("systemctl stop redflag-node")
	p.start("redflag node", you)
	you.await("redflag logs --grep plain", "plain mode is on")
	p.through("aria2c", you)
	you.run("grep 1.4.0 app-1.4.0")

	p = you.open("metrics.md").skipTo("otlp.endpoint").with("eu-1", "eu1").with("…", usual)
	p.before("redflag node", you)
	you.stop()
	you.run(`install -m 600 /dev/stdin /etc/redflag/otlp.headers <<<'Authorization: Bearer example'
cp /var/lib/redflag-node/identity/ca.pem /etc/redflag/otlp-ca.pem`)
	p.start("redflag node", you)
	you.awaitNode("eu1", "leader")
}

// runsAService types the example of a plain program with a unit.
func runsAService(you, kiosk *machine) {
	kiosk.fetch(".", repository+"/examples/service/clock.service")
	you.fetch(".", repository+"/examples/service/clock")
	p := you.open("examples/service/README.md")
	p.through("systemctl enable", kiosk)
	rollout := rolloutIn(p.through("rollout create", you))
	p.rest(you)
	kiosk.run("systemctl is-active clock.service")
	you.run("redflag desired remove " + rollout) // it would fail on the device, which enrols later and has no such unit
}
