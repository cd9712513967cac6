package monitoring

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
)

// startReceiver starts another program, and waits until it listens at addr.
func startReceiver(m *harness.Mesh, program, addr string, args ...string) *harness.Proc {
	m.T.Helper()
	other := *m
	other.Bin = program
	p := other.Start(program, args...)
	m.Eventually(program+" listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	})
	return p
}

// firing returns the kinds of the events that fire in an Alertmanager.
func firing(addr string) string {
	resp, err := http.Get("http://" + addr + "/api/v2/alerts")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	var alerts []struct{ Labels map[string]string }
	if err := json.NewDecoder(resp.Body).Decode(&alerts); err != nil {
		return err.Error()
	}
	var kinds []string
	for _, a := range alerts {
		kinds = append(kinds, a.Labels["kind"])
	}
	slices.Sort(kinds)
	return strings.Join(kinds, " ")
}

// TestNotify passes the events of three nodes on to msmtp, to Alertmanager and to a command, while
// each of these, the leader and redflag notify itself are stopped at some point.
func TestNotify(t *testing.T) {
	t.Parallel()
	tier.Programs(t, "prometheus-alertmanager", "msmtp", "msmtpd")
	m := harness.NewMesh(t)
	write := func(name, text string) { require.NoError(t, os.WriteFile(m.Path(name), []byte(text), 0o600)) }
	read := func(name string) string { b, _ := os.ReadFile(m.Path(name)); return string(b) }
	alerts, smtp := testport.Addr(t), testport.Addr(t)
	_, port, _ := net.SplitHostPort(smtp)
	// An alert that relies on resolve_timeout would end while redflag notify is stopped.
	write("am.yml", "global: {resolve_timeout: 1s}\nroute: {receiver: none}\nreceivers: [{name: none}]\n")
	alertmanager := startReceiver(m, "prometheus-alertmanager", alerts,
		"--config.file="+m.Path("am.yml"), "--storage.path="+m.Path("am"), "--web.listen-address="+alerts, "--cluster.listen-address=")
	mailServer := startReceiver(m, "msmtpd", smtp, "--interface=127.0.0.1", "--port="+port, "--command=cat >>"+m.Path("mailbox")+"; true")
	fires := func(kinds string) { m.Eventually("firing: "+kinds, func() bool { return firing(alerts) == kinds }) }
	mails := func(title string) int { return strings.Count(read("mailbox"), "\n"+title) }
	mailed := func(title string) { m.Eventually("a mail: "+title, func() bool { return mails(title) > 0 }) }

	nodes := m.Cluster()
	m.Env = []string{"REDFLAG_SERVER=" + nodes["n1"].Runtime.API + "," + nodes["n2"].Runtime.API + "," + nodes["n3"].Runtime.API}
	m.Run("settings", "set", "events.silent_after=1h")
	m.Agent("a1", "shop", m.First) // in a region without a node, which the loss of one does not cut off
	m.AwaitIdle(1)
	m.Run("operator", "create", "notify", "--role", "viewer", "--out", m.Path("viewer.json"))
	follow := m.Start("follow", "events", "--follow", "--credential", m.Path("viewer.json"))
	common := []string{"notify", "--credential", m.Path("viewer.json"), "--state-dir", m.Path("state"), "--interval", "500ms"}
	notifier := m.Start("notify", append(slices.Clip(common), "--alertmanager", "http://"+alerts,
		"--mail", "ops@example.org", "--mail-from", "redflag@example.org", "--sendmail", "msmtp --host=127.0.0.1 --port="+port)...)
	// On its first run, this command kills redflag notify after the delivery, but before the delivery is recorded.
	command := fmt.Sprintf(`cd %s; echo $REDFLAG_EVENT_KIND:$REDFLAG_EVENT_STATE >>got; if mkdir killed; then kill -9 $PPID; fi`, m.Dir)
	runner := m.Start("runner", append(slices.Clip(common), "--exec", command)...)

	write("app.bin", "broken")
	m.Run("publish", m.Path("app.bin"), "--name", "app", "--version", "1", "--check", "command:false", "--check-within", "1s")
	m.RollOut("--version", "1", "--to", "agent:a1")
	fires("rollout_failed")
	mailed("critical: a1: ")
	require.Regexp(t, `Subject: \[RedFlag\] critical: a1: the health checks did not pass .*command:false.* \(the machine has undone the update by itself\)`, read("mailbox"))
	m.Eventually("the command runs", func() bool { return read("got") != "" })
	<-runner.Done
	runner.Start()

	t.Log("the leader is lost while redflag notify is stopped and the mail server is down")
	require.Zero(t, notifier.Stop())
	mailServer.Kill()
	m.Run("settings", "set", "events.node_after=1s")
	leader, _ := m.Leader(m.First)
	nodes[leader].Kill()
	m.Eventually("the next leader records it", func() bool { return strings.Contains(read("got"), "node_lost:open") })
	require.Equal(t, "rollout_failed", firing(alerts))
	notifier.Start()
	fires("node_lost rollout_failed")
	m.AwaitLog("notify", "cannot connect")
	notifier.Kill()
	mailServer.Start()
	notifier.Start()
	mailed("critical: node " + leader)

	t.Log("Alertmanager restarts and forgets everything")
	m.AwaitLog("follow", "critical: node") // it prints the state that an event has when it looks
	var open []api.FleetEvent
	m.RunJSON(&open, "events")
	m.Run("events", "ack", fmt.Sprint(open[0].ID), fmt.Sprint(open[1].ID))
	alertmanager.Kill()
	alertmanager.Start()
	fires("node_lost rollout_failed")

	m.Run("nodes", "remove", leader)
	fires("rollout_failed")
	m.Publish("2", []byte("fixed"))
	m.RollOut("--version", "2", "--to", "agent:a1")
	fires("rollout_finished")
	titles := []string{"critical: a1: ", "critical: node", "resolved: node", "resolved: a1: ", "info: rollout"}
	for _, title := range titles {
		mailed(title)
		m.Eventually("events --follow prints "+title, func() bool { return strings.Contains(m.Log("follow"), title) })
	}
	m.Eventually("the command has everything", func() bool { return strings.Count(read("got"), ":resolved") == 3 })
	require.Zero(t, notifier.Stop()+runner.Stop()+follow.Stop())
	for _, title := range titles {
		require.Equal(t, 1, mails(title), title)
		require.Equal(t, 1, strings.Count(m.Log("follow"), title), title)
	}
	require.ElementsMatch(t, []string{
		"rollout_failed:open", "rollout_failed:open", "node_lost:open", "node_lost:resolved", "rollout_finished:resolved", "rollout_failed:resolved",
	}, strings.Fields(read("got")))
}

// TestFeedReader: a feed reader sends an API token as its password, which opens no other route.
func TestFeedReader(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	token := m.Run("operator", "create", "feed")
	status := func(path, password string) int {
		resp, err := http.Get(strings.Replace(m.First.Runtime.API, "//", "//feed:"+password+"@", 1) + path)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, status("/v1/events.atom", token))
	require.Equal(t, http.StatusUnauthorized, status("/v1/events.atom", "wrong"))
	require.Equal(t, http.StatusUnauthorized, status("/v1/agents", token))
}
