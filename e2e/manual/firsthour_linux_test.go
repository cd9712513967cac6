package manual

import (
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// runsWithoutPackages starts two nodes by hand, and enrols a machine that has only curl.
func runsWithoutPackages(r *reader) {
	you, eu1, us1, kiosk := r.machine("you"), r.machine("eu1"), r.machine("us1"), r.bareMachine("kiosk-17")
	node := func(id, region string) string {
		return "redflag node --id " + id + " --region " + region + " --data-dir /var/lib/redflag-node --mesh-listen " + id + ".example.org:7420 --api-listen 0.0.0.0:7421"
	}
	eu1.start(node("eu1", "eu-west"))
	you.operate(eu1)
	you.run("redflag keys init")
	token := tokenIn(you.run("redflag token create --kind node"))
	us1.start("REDFLAG_TOKEN=" + token + " " + node("us1", "us-east") + " --join eu1.example.org:7420")
	you.awaitNode("us1", "voter")
	kiosk.run("sudo " + lineIn(you.run("redflag token create --seats 500 --ttl 3d --region eu-west --label site=berlin")))
	you.awaitAgent("kiosk-17")
	you.run(`echo payload >app-1.4.0.bin
redflag publish ./app-1.4.0.bin --name app --version 1.4.0
redflag settings set debug=true --agent kiosk-17 --for 1h
redflag rollout create app --version 1.4.0 --to label:site=berlin --watch
redflag swarm`)
	kiosk.run("grep payload /var/lib/redflag-agent/artifacts/app/current/app-1.4.0.bin")
	you.start("redflag dashboard")
	you.await("curl -sS $(grep -om1 'http://[^ ]*' /var/log/services.log)", "RedFlag")
	you.run("redflag --help; redflag values --help; redflag notify --help")

	packaged := regexp.MustCompile(`/usr/share/doc/redflag/[\w./-]*\w|/etc/redflag/[\w.]*example`)
	for _, p := range r.pages {
		if files := packaged.FindAllString(p.text, -1); len(files) > 0 {
			you.run("ls " + strings.Join(files, " "))
		}
	}

	p := r.open("uninstall.md")
	p.through("agent uninstall", kiosk)
	p.through("agents revoke", you)
	require.Equal(r.t, "/var/lib/redflag-agent", strings.TrimSpace(kiosk.run("find /etc /usr/local/bin /var/lib -maxdepth 4 -name '*redflag*'")))
	kiosk.run("grep payload /var/lib/redflag-agent/artifacts/app/current/app-1.4.0.bin")
}

// followsTheQuickStart types the page of the practice cluster into one shell. Before the end, it types the pages that use its cluster.
func followsTheQuickStart(r *reader) {
	you := r.machine("you")
	quick := r.open("quickstart.md").skipTo("mkdir")
	quick.until("redflag nodes", you, "leader +alive")
	quick.until("redflag nodes", you, "(?s)(voter +alive.*){2}")
	quick.until("redflag agents", you, "(?s)( idle .*){3}")
	quick.before("kill", you)
	you.run(hurry)
	looksIntoAFailure(you)
	r.open("settings.md").rest(you)
	you.run("redflag settings set health.clock.enabled=false; redflag settings unset health.clock.enabled")
	examinesTheLastInstall(you)
	r.open("metrics.md").before("otlp.endpoint", you)
	r.open("network.md").skipTo("curl").mayWarn("redflag health", you)
	r.open("examples/capped-agent/README.md").rest(you)
	p := r.open("scaling.md")
	p.through("redflag nodes", you)
	p.skipTo("poll.connections").through("poll.connections", you)
	you.run("redflag regions; redflag settings undo $(redflag settings history | awk '/poll.connections/ { print $1 }')")

	practisesARestore(you)

	quick.rest(you)
	you.run("test ! -e ~/redflag-try")
}

// examinesTheLastInstall types the pages that look at a finished rollout.
func examinesTheLastInstall(you *machine) {
	rollout := rolloutIn(you.run("redflag rollout list | grep ' install '"))
	p := you.open("bandwidth.md").with("r-01K9", rollout)
	p.with("set poll.idle=10m", "set poll.idle=3s").rest(you) // an agent that polls meanwhile keeps to it

	p = you.open("troubleshooting.md").with("r-01K9", rollout)
	p.mayWarn("redflag health", you)
	p.until("agents show", you, "^activity +idle")
	p.rest(you)
}

// looksIntoAFailure creates the failure at the end of the page, and then follows the sections about it.
func looksIntoAFailure(you *machine) {
	rollout := rolloutIn(you.open("status.md").skipTo("the new prices").fails("--watch", you))
	p := you.open("status.md").with("r-01K9", rollout).skipTo("redflag events")
	failure := regexp.MustCompile(`(?m)^(\d+) .*prices.* failed on 3 of 3`)
	event := failure.FindStringSubmatch(p.until("redflag events", you, failure.String()))[1]
	p.with("show 4", "show "+event).with("ack 4", "ack "+event)
	p.mayWarn("redflag health", you)
	p.until("--state resolved", you, rollout)
	p.before("the new prices", you)
}

// practisesARestore backs up the practice cluster, destroys its nodes, and rebuilds it.
func practisesARestore(you *machine) {
	p := you.open("backup.md")
	p.through("backup verify", you)
	p.skipTo("third version").until("redflag nodes", you, "leader +alive")
	p.until("redflag nodes", you, "(?s)^ap2 .*^us2 ")
	event := regexp.MustCompile(`(?m)^(\d+) .*restored`).FindStringSubmatch(p.through("redflag events", you))
	require.NotNil(you.t, event)
	p.with("resolve 5", "resolve "+event[1]).through("snapshot inspect", you)
	you.run("redflag operator create job --role admin --out job.json; redflag operator renew --credential job.json")
}

// initToken creates the SoftHSM token that keys.md expects.
const initToken = "export PIN=1234; softhsm2-util --init-token --free --label example --pin $PIN --so-pin 5678"

// keyIn returns the first ID of a key, or hash of a root, in the output of a command.
var keyIn = regexp.MustCompile(`\b[0-9a-f]{64}\b`).FindString

// sharesKeys goes through every ceremony, with three nodes and two agents.
func sharesKeys(r *reader) {
	r.needs("softhsm2-util", "pkcs11-tool")
	you := r.machine("you")
	you.run("export REDFLAG_CREDENTIAL=~/n1/operator.json REDFLAG_PLAIN_KEYS=true; echo payload >app.bin")
	you.start("redflag node --id n1 --region eu --data-dir n1 --mesh-listen 127.0.0.1:7420")
	you.awaitNode("n1", "leader")
	you.run(hurry + "\nexport REDFLAG_TOKEN=$(redflag token create --kind node --seats 2)")
	for id, region := range map[string]string{"n2": "us", "n3": "ap"} {
		you.start("redflag node --id " + id + " --data-dir " + id + " --region " + region + " --mesh-listen 127.0.0.1:0 --api-listen 127.0.0.1:0 --join 127.0.0.1:7420")
		you.awaitNode(id, "voter")
	}
	p := r.open("keys.md").skipTo("keys init")
	p.through("agents.token", you)
	for _, id := range []string{"a1", "a2"} {
		you.start("REDFLAG_TOKEN=$(<agents.token) redflag agent --id " + id + " --data-dir " + id + " --region eu --node 127.0.0.1:7420" +
			" --metered yes --download-limit 8mbit --upload-limit 2mbit")
		you.awaitAgent(id)
	}
	p.fails("redflag publish", you)
	p.with("OLD_KEY", keyIn(p.through("keys new dev", you)))
	you.run(initToken)
	p.through("keys new token", you)
	p.skipTo("keys rotate targets").before("ca rotate", you)
	// The page has a table of the other changes of keys, which end like its example.
	for _, change := range []string{
		`gone=$(redflag keys status --keys ./carol | awk '$1 == "targets" && $6 == "here" { print $5 }')
redflag keys revoke $gone --keys ./alice`,
		"redflag keys new dave --keys ./dave; redflag keys add targets --public-key dave/keys/dave.pub --keys ./alice",
		"redflag keys renew --keys ./alice || true",
		"redflag keys renew root --keys ./alice",
		"redflag keys renew targets --keys ./alice || true",
	} {
		you.run(change)
		r.open("keys.md").skipTo("keys rotate targets").skipTo("keys status").through("keys push", you)
	}
	p.through("ca rotate", you)
	you.run("while redflag ca status | grep -q stage; do sleep 1; done")
	p.fails("operator recover rita", you)
	p.mayWarn("redflag health", you)
	p.with("ROOT_HASH", keyIn(p.through("bundle export", you))).rest(you)

	// A machine that no longer exists blocks a rotation.
	you.run("export REDFLAG_CREDENTIAL=ada.json; kill %?'--id a1'; redflag ca rotate; redflag ca advance --force")
}
