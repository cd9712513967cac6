package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// receiver starts another program, and waits until it listens at addr.
func (m *mesh) receiver(program, addr string, args ...string) *proc {
	m.t.Helper()
	other := *m
	other.bin = program
	p := other.start(program, args...)
	m.eventually(program+" listens", func() bool {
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
// each of these, the leader and redflag notify itself go away.
func TestNotify(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"prometheus-alertmanager", "msmtp", "msmtpd"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(program + " is not on this machine")
		}
	}
	m := newMesh(t)
	write := func(name, text string) { require.NoError(t, os.WriteFile(m.path(name), []byte(text), 0o600)) }
	read := func(name string) string { b, _ := os.ReadFile(m.path(name)); return string(b) }
	alerts, smtp := freeAddr(t), freeAddr(t)
	_, port, _ := net.SplitHostPort(smtp)
	// An alert that relies on resolve_timeout would end while redflag notify is stopped.
	write("am.yml", "global: {resolve_timeout: 1s}\nroute: {receiver: none}\nreceivers: [{name: none}]\n")
	alertmanager := m.receiver("prometheus-alertmanager", alerts,
		"--config.file="+m.path("am.yml"), "--storage.path="+m.path("am"), "--web.listen-address="+alerts, "--cluster.listen-address=")
	mailServer := m.receiver("msmtpd", smtp, "--interface=127.0.0.1", "--port="+port, "--command=cat >>"+m.path("mailbox")+"; true")
	fires := func(kinds string) { m.eventually("firing: "+kinds, func() bool { return firing(alerts) == kinds }) }
	mails := func(title string) int { return strings.Count(read("mailbox"), "\n"+title) }
	mailed := func(title string) { m.eventually("a mail: "+title, func() bool { return mails(title) > 0 }) }

	nodes := m.cluster()
	m.env = []string{"REDFLAG_SERVER=" + nodes["n1"].runtime.API + "," + nodes["n2"].runtime.API + "," + nodes["n3"].runtime.API}
	m.run("settings", "set", "events.silent_after=1h")
	m.agent("a1", "eu", m.first)
	m.eventually("the agent polls", func() bool { return strings.Contains(m.run("agents"), " idle ") })
	m.run("operator", "create", "notify", "--role", "viewer", "--out", m.path("viewer.json"))
	follow := m.start("follow", "events", "--follow", "--credential", m.path("viewer.json"))
	common := []string{"notify", "--credential", m.path("viewer.json"), "--state-dir", m.path("state"), "--interval", "500ms"}
	notifier := m.start("notify", append(slices.Clip(common), "--alertmanager", "http://"+alerts,
		"--mail", "ops@example.org", "--mail-from", "redflag@example.org", "--sendmail", "msmtp --host=127.0.0.1 --port="+port)...)
	// The first time, this command kills redflag notify between the delivery and its record.
	command := fmt.Sprintf(`cd %s; echo $REDFLAG_EVENT_KIND:$REDFLAG_EVENT_STATE >>got; if mkdir killed; then kill -9 $PPID; fi`, m.dir)
	runner := m.start("runner", append(slices.Clip(common), "--exec", command)...)

	write("app.bin", "broken")
	m.run("publish", m.path("app.bin"), "--name", "app", "--version", "1", "--check", "command:false", "--check-within", "1s")
	failed := m.rollOut("--version", "1", "--to", "all")
	fires("rollout_failed")
	mailed("critical: rollout " + failed.ID)
	require.Contains(t, read("mailbox"), "Subject: [RedFlag] critical: rollout "+failed.ID+" (install app 1) failed on 1 of 1 agent: a1")
	m.eventually("the command runs", func() bool { return read("got") != "" })
	<-runner.done
	runner.start()

	t.Log("the leader is lost while redflag notify is stopped and the mail server is down")
	require.Zero(t, notifier.stop())
	mailServer.kill()
	m.run("settings", "set", "events.node_after=1s")
	view := m.nodes(m.first)
	leader := view[slices.IndexFunc(view, func(n nodeView) bool { return n.Leader })].ID
	nodes[leader].kill()
	m.eventually("the next leader records it", func() bool { return strings.Contains(read("got"), "node_lost:open") })
	require.Equal(t, "rollout_failed", firing(alerts))
	notifier.start()
	fires("node_lost rollout_failed")
	m.eventually("the mail fails", func() bool { return strings.Contains(m.log("notify"), "cannot connect") })
	notifier.kill()
	mailServer.start()
	notifier.start()
	mailed("critical: node " + leader)

	t.Log("Alertmanager restarts and forgets everything")
	var open []api.FleetEvent
	m.runJSON(&open, "events")
	m.run("events", "ack", fmt.Sprint(open[0].ID), fmt.Sprint(open[1].ID))
	alertmanager.kill()
	alertmanager.start()
	fires("node_lost rollout_failed")

	m.run("nodes", "remove", leader)
	fires("rollout_failed")
	m.publish("2", []byte("fixed"))
	m.rollOut("--version", "2", "--to", "all")
	fires("rollout_finished")
	titles := []string{"critical: rollout", "critical: node", "resolved: node", "resolved: rollout", "info: rollout"}
	for _, title := range titles {
		mailed(title)
		m.eventually("events --follow prints "+title, func() bool { return strings.Contains(m.log("follow"), title) })
	}
	m.eventually("the command has everything", func() bool { return strings.Count(read("got"), ":resolved") == 3 })
	require.Zero(t, notifier.stop()+runner.stop()+follow.stop())
	for _, title := range titles {
		require.Equal(t, 1, mails(title), title)
		require.Equal(t, 1, strings.Count(m.log("follow"), title), title)
	}
	require.ElementsMatch(t, []string{
		"rollout_failed:open", "rollout_failed:open", "node_lost:open", "node_lost:resolved", "rollout_finished:resolved", "rollout_failed:resolved",
	}, strings.Fields(read("got")))
}

// TestFeedReader: a feed reader sends an API token as its password, which opens no other route.
func TestFeedReader(t *testing.T) {
	t.Parallel()
	m := newMesh(t)
	m.found()
	token := m.run("operator", "create", "feed")
	status := func(path, password string) int {
		resp, err := http.Get(strings.Replace(m.first.runtime.API, "//", "//feed:"+password+"@", 1) + path)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, status("/v1/events.atom", token))
	require.Equal(t, http.StatusUnauthorized, status("/v1/events.atom", "wrong"))
	require.Equal(t, http.StatusUnauthorized, status("/v1/agents", token))
}
