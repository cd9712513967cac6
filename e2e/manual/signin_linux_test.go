package manual

// browse is a browser in which anna of the group acme signs in.
const browse = `#!/bin/sh
form=$(curl -sL -o /dev/null -w '%{url_effective}' "$1")
curl -sL "$form" -d "id=${form#*=}&username=anna@acme&password=secret"`

// letsPeopleIn sets up a provider for people, and two for pipelines.
func letsPeopleIn(r *reader) {
	const issuer = "http://127.0.0.1:9998"
	you := r.machine("you")
	you.fetch("bin", repository+"/.bin/provider")
	you.start("bin/provider -listen 127.0.0.1:9998")
	you.write("bin/browse", browse)
	you.run("chmod +x bin/browse; export BROWSER=~/bin/browse REDFLAG_CREDENTIAL=~/eu1/operator.json REDFLAG_PLAIN_KEYS=true; echo payload >app.bin")
	you.start("redflag node --id eu1 --region eu --data-dir eu1 --mesh-listen 127.0.0.1:7420")
	you.awaitNode("eu1", "leader")
	you.run(hurry + "\nredflag keys init")
	you.start("REDFLAG_TOKEN=$(redflag token create --kind node) redflag node --id us1 --data-dir us1 --region us" +
		" --mesh-listen 127.0.0.1:0 --api-listen 127.0.0.1:0 --join 127.0.0.1:7420")
	you.awaitNode("us1", "voter")
	you.start("REDFLAG_TOKEN=$(redflag token create --label site=lab --label customer=acme) redflag agent --id a1 --data-dir a1 --region eu --node 127.0.0.1:7420")
	you.awaitAgent("a1")

	p := r.open("sign-in.md").with("https://login.example.org/realms/staff", issuer)
	p.through("redflag logout", you)
	you.run(overSSH)
	p.rest(you)
	you.run("! redflag agents --credential company.json && redflag operator list && redflag audit")

	you.run("export ACTIONS_ID_TOKEN_REQUEST_URL=" + issuer + "/job")
	r.open("ci.md").with("https://token.actions.githubusercontent.com", issuer).with("https://gitlab.example.org", issuer).rest(you)
	you.run(`export REDFLAG_ID_TOKEN=$(curl -s "` + issuer + `/job?audience=$(grep -o '"cluster": *"[^"]*' gitlab.json | sed 's/.*"//')" | cut -d'"' -f4)
redflag login --credential gitlab.json && ! redflag login --credential gitlab.json && redflag provider remove gitlab`)
}

// overSSH signs in with a browser that cannot reach the command, and pastes its last address.
const overSSH = `: >asked; {
  until address=$(grep -o 'http://127[^ ]*' asked); do sleep 0.1; done
  form=$(curl -sL -o /dev/null -w '%{url_effective}' "$address")
  next=$(curl -s -o /dev/null -w '%{redirect_url}' "$form" -d "id=${form#*=}&username=anna@acme&password=secret")
  curl -s -o /dev/null -w '%{redirect_url}\n' "$next"
} | redflag login --no-browser --credential company.json 2>asked
redflag agents --credential company.json`
