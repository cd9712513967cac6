package manual

import (
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/systemdtest"
)

const threeNodes = "three-nodes.md"

func pasteToken(token string) answer { return answer{prompt: "Enrolment token: ", text: token} }

// growsToThreeNodes continues the tutorial with two more servers, and then loses the first.
func (s shop) growsToThreeNodes(you *machine) {
	you.needs("nft")
	eu2 := you.bareMachine("eu2")
	eu3 := you.bareMachine("eu3")
	you.mayLogInAt(eu2, eu3)

	p := you.open(threeNodes)
	you.inTerminal(p.take())
	you.await("redflag nodes", "^eu1 +eu-west ")
	p.through("agents move", you)
	require.Equal(you.t, 4, p.find("--join")+1-p.next, "a further node takes four commands")
	token := tokenIn(p.through("token create", you))
	eu2.run("nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; }; add rule inet wall in tcp dport 7420 reject with tcp reset'")
	require.Regexp(you.t, "7420/tcp.*firewall", you.inTerminal("! "+p.commands[p.next].text, pasteToken(token)))
	eu2.run("nft delete table inet wall")
	you.inTerminal(p.take(), pasteToken(token))
	eu2.await("ls /var/backups/redflag/*.backup", ".")
	require.NotContains(you.t, string(eu2.writtenFiles()), token)

	p = you.open(threeNodes).with("eu2.example.org --region eu-west", "eu3.example.org --region eu-north").with(" eu2.example.org sudo", " eu3.example.org sudo").
		with("eu2.example.org:redflag", "eu3.example.org:redflag").skipTo("scp")
	token = tokenIn(p.through("token create", you))
	you.inTerminal(p.take(), pasteToken(token))
	p.until("redflag nodes", you, "(?s)(voter +alive.*){2}")

	s.losesTheLeaderInARollout(you)
	createsNoSecondCluster(s.server)
}

// losesTheLeaderInARollout stops the first node when the canary has a patch set, and the other machine waits for its window.
func (s shop) losesTheLeaderInARollout(you *machine) {
	const next = "3.0.23-1"
	you.run("sudo systemctl stop redflag-patches.timer")
	s.source.run("sh distribution.sh openssl=" + next)
	s.canary.run("apt-get -qq update")
	s.other.run("apt-get -qq update")
	const tills = "agent:till-1,till-2"
	you.run("redflag rollout create --kind scan --to " + tills + " --watch")
	you.run("redflag settings set --agent till-2 maintenance.windows='" + closedDay() + " 02:00-05:00'")
	set := time.Now().AddDate(0, 0, 2).Format(time.DateOnly) // after that of the timer
	you.run("redflag patches approve " + set + " --yes --to " + tills)
	rollout := rolloutIn(you.run("redflag rollout create " + set + " --to " + tills))
	s.canary.await("dpkg-query --show openssl", next)
	require.Equal(you.t, fixed, s.other.version("openssl"))

	you.awaitNode("eu1", "leader")
	s.server.run("systemctl stop redflag-node")
	you.awaitNode("eu[23]", "leader")
	you.run("redflag settings unset --agent till-2 maintenance.windows")
	require.Contains(you.t, you.run("redflag rollout show "+rollout+" --watch"), "2 succeeded of 2")
	require.Equal(you.t, next, s.other.version("openssl"))
}

// createsNoSecondCluster deletes the data of the stopped first node, whose configuration nobody has edited.
func createsNoSecondCluster(first *machine) {
	first.run("rm -r /var/lib/redflag-node; : >" + systemdtest.Log + "; systemctl start redflag-node")
	const advice = "redflag nodes remove eu1"
	first.await("cat "+systemdtest.Log, advice)
	require.Contains(first.t, first.run("! redflag node install-service"), advice)
	require.NotEmpty(first.t, credentialIn(first.run(`redflag node install-service --join ""`)), "unless the operator wants one")
}
