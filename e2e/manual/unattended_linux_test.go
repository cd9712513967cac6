package manual

import (
	"os"
	"strings"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// automatesTheTutorial takes its steps without a terminal, and enrols the machines with the shipped examples.
// In the end the cluster grows.
func automatesTheTutorial(r *reader) {
	r.needs("ansible-playbook", "cloud-init")
	s := newShop(r)
	you := s.laptop(r)
	startsTheCluster(you)

	runsThePlaybook(you)
	you.await("redflag mirror origins", "^deb.example.org")
	const setup = "redflag patches setup"
	printed := r.open("setup.md").with(setup, setup+" --yes --sources deb.example.org --soak 1s --window 'daily 00:00-24:00' --mail you@example.org --smtp "+mailRelay).
		through(setup, you)
	require.Contains(r.t, printed, "would approve 1 package", "machines without package lists scan first")
	s.canary.await("dpkg-query --show openssl", fixed)
	s.other.await("dpkg-query --show openssl", fixed)
	you.await("redflag compliance", "100 ?%")
	s.requireSetUp(you)

	repeatsTheSetup(you)
	rotatesTheCAUnderTheTimer(you)
	runsUserData(you, r.bareMachine("cloud-1"))
	preparesAnotherComputer(you)
	s.growsToThreeNodes(you)
}

// startsTheCluster types the tutorial without a terminal, and returns its place before the enrolment.
func startsTheCluster(you *machine) *bookmark {
	you.run("export REDFLAG_PASSPHRASE=" + passphrase)
	p := you.open(tutorial).with("ssh -t", "ssh").skipTo("apt install")
	p.before("install-service", you)
	startNode := p.takeForPipe()
	you.run(startNode + " | " + p.takeForPipe())
	you.run(hurry)
	return p
}

// repeatsTheSetup requires that a second setup changes nothing, and that a third replaces the timer's revoked key.
func repeatsTheSetup(you *machine) {
	const (
		timersKey = `redflag keys status | awk '$1 == "patches" && $3 == "of" { print $5 }'`
		state     = timersKey + `; redflag settings history --json
sudo find /etc/redflag /var/lib/redflag-patches/{keys,operator.json} -type f -exec sha256sum {} + | sort
sudo find /etc/redflag /etc/systemd/system -type f -printf '%p %T@\n' | sort`
	)
	before := you.run(state)
	you.run("redflag patches setup --yes")
	require.Equal(you.t, before, you.run(state))

	revoked := you.run(timersKey)
	you.run("redflag keys delegate patches --remove")
	require.Contains(you.t, you.run("redflag patches setup --yes"), "wrote /var/lib/redflag-patches/keys/")
	require.NotContains(you.t, []string{"", revoked}, you.run(timersKey))
	you.run("sudo systemctl start redflag-patches")
}

func rotatesTheCAUnderTheTimer(you *machine) {
	require.Contains(you.t, you.run("redflag ca rotate"), "repeat redflag patches setup")
	you.await("redflag ca status | wc --lines", "^2$")
	you.run("redflag patches setup --yes")
	you.run("sudo systemctl start redflag-patches")
	you.run("sudo redflag operator whoami --credential /etc/redflag/notify.json")
}

// preparesAnotherComputer requires that the cluster misses a timer that nobody has installed.
func preparesAnotherComputer(you *machine) {
	you.run("mkdir other && touch other/install.sh && echo 'name: elsewhere' >other/monthly.yaml")
	require.Contains(you.t, you.run("redflag patches setup --yes --out other --start=false"), "install.sh' --no-start")
	you.await("redflag status || true", "elsewhere.*waits for the timer")
}

func runsThePlaybook(you *machine) {
	p := you.open("examples/ansible/README.md")
	you.run("export ANSIBLE_PIPELINING=true")
	require.Regexp(you.t, `(?s)till-1\S* +: ok=\d+ +changed=[1-9].*till-2\S* +: ok=\d+ +changed=[1-9]`, p.rest(you))
	you.run("unset REDFLAG_TOKEN")
	again := you.open(p.path).skipTo("ansible-playbook").rest(you)
	require.Equal(you.t, 2, strings.Count(again, " changed=0 "), "the second run changes nothing")
}

// runsUserData completes the example for cloud-init, and gives its command to sh, as cloud-init does.
func runsUserData(you, instance *machine) {
	example, err := os.ReadFile(repository + "/examples/cloud-init/user-data.yaml")
	require.NoError(you.t, err)
	require.Empty(you.t, tokenIn(you.run("redflag token create --seats 10 --allow-reboot --no-auto-updates --out enrol.sh")))
	line := lineIn(you.run("redflag token create --seats 10 --allow-reboot --no-auto-updates"))
	completed := strings.Replace(string(example), "PASTE THE COMMAND HERE", strings.ReplaceAll(line, "\n", "\n    "), 1)
	you.write("user-data.yaml", completed)
	you.run("cloud-init schema --config-file user-data.yaml")

	var data struct{ Runcmd []string }
	require.NoError(you.t, yaml.Unmarshal([]byte(completed), &data))
	instance.write("runcmd", strings.Join(data.Runcmd, "\n"))
	require.Contains(you.t, instance.run("env -i PATH=$PATH sh runcmd </dev/null"), "may install patches and reboot")
	you.await("redflag agents", "^"+instance.name+" ")
}
