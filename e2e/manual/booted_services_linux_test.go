package manual

import "github.com/stretchr/testify/require"

// failsAComposeUpdate replaces a running project with a version that does not work, under Docker's own daemon.
func failsAComposeUpdate(r *reader) {
	till := r.bootedMachine("till-1")
	server := r.bareMachine("eu1")
	registry := r.registry()
	server.trust(registry)
	till.trust(registry)
	you := enrolledFleet(r, server, till.machine).you
	you.trust(registry)
	you.run("redflag mirror origins --allow docker.io," + registry.ip)
	till.run("systemctl start docker; redflag agent images enable --docker")
	you.fetch(".", repository+"/examples")
	r.open("compose.md").through("--watch", you)
	you.await("redflag logs --agent till-1 --grep content", `bytes=\d{6,} .*from=eu1`)
	order := func(what string) string { return "curl -fsS -d " + what + " http://127.0.0.1:8080/cgi-bin/order" }
	till.run(order("tea"))

	you.run(`sed -i 's/httpd, -f/httpd, --unknown/' examples/compose/compose.yaml
redflag publish ./examples/compose --name shop --version 13 --type compose --param wait=30
! redflag rollout create shop --version 13 --to all --no-retry --watch`)
	require.Contains(r.t, you.run("redflag commands --failed"), "rolled_back")
	till.run(order("milk") + "; sync")

	till.cyclePower()
	till.awaitBoot()
	till.run("systemctl start docker")
	till.await(order("rice"), ".")
	require.Regexp(r.t, "(?s)tea.*milk.*rice", till.run("cat /var/lib/redflag-agent/artifacts/shop/state/.project/data/orders"))
}

// cutsTheNodesPower cuts the power of the only node right after it has confirmed a payload, a rollout and a
// setting. Nothing has written the machine's caches to the disk since the node's first start.
func cutsTheNodesPower(r *reader) {
	server, till := r.bootedMachine("eu1"), r.bareMachine("till-1")
	f := enrolledFleet(r, server.machine, till)
	server.run("sync /etc/hosts") // the reader's own file
	till.run("systemctl stop redflag-agent")
	sum := f.you.run("head -c 4M /dev/urandom | tee app.bin | sha256sum")
	f.you.run("redflag publish app.bin --name app --version 1")
	f.rollout = rolloutIn(f.you.run("redflag rollout create app --version 1 --to all; redflag settings set agent.upload_limit=7mbit"))

	server.cyclePower()
	f.you.await("redflag settings", `agent.upload_limit +7 ?[mM]bit`)
	till.run("systemctl start redflag-agent")
	till.await("sha256sum </var/lib/redflag-agent/artifacts/app/current/app.bin", sum)
	f.you.awaitRollout(f.rollout)
	f.you.run("redflag audit --verify; redflag publish app.bin --name app --version 2")
}
