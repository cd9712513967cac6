//go:build linux

package signing

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

var fingerprintIn = regexp.MustCompile(`\b[0-9a-f]{4}(-[0-9a-f]{4}){4}\b`).FindString

// computer is that of a person, with a credential and keys of its own. All work in the directory of the mesh.
type computer struct {
	*harness.Mesh
	name string
}

func computerOf(m *harness.Mesh, name string) computer {
	own := *m
	own.Operator = inDirectory(m.Dir)
	if name != "founder" {
		own.Env = []string{"REDFLAG_CREDENTIAL=" + m.Path(name, "operator.json"), "REDFLAG_KEYS=" + m.Path(name, "keys"), "XDG_CACHE_HOME=" + m.Path(name, "cache")}
	}
	return computer{&own, name}
}

type inDirectory string

func (dir inDirectory) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = string(dir)
	return cmd
}

func (c computer) fails(args ...string) string { return fails(c.Mesh, args...) }

// joins types the three commands, and requires that both people see the same fingerprints.
func (c computer) joins(admin computer) {
	c.T.Helper()
	requested := c.Run("operator", "join", c.name)
	require.Contains(c.T, requested, "redflag operator add "+c.name+".request")
	added, asked, err := admin.Try("operator", "add", c.name+".request", "--yes")
	require.NoError(c.T, err, asked)
	require.Contains(c.T, asked, "fingerprint "+fingerprintIn(requested)+".")
	require.Contains(c.T, added, "redflag operator join "+c.name+" --reply "+c.name+".reply")
	_, asked, err = c.Try("operator", "join", c.name, "--reply", c.name+".reply", "--yes")
	require.NoError(c.T, err, asked)
	require.Contains(c.T, asked, "fingerprint "+fingerprintIn(added)+".")
}

func (c computer) publishes(version string) {
	c.T.Helper()
	c.Publish(version, []byte(c.name+" "+version))
}

// changed writes a copy of a request or a reply with one other value, and returns its name.
func (c computer) changed(file string, change func(content map[string]any)) string {
	var content map[string]any
	require.NoError(c.T, harness.ReadJSON(c.Path(file), &content))
	change(content)
	require.NoError(c.T, os.WriteFile(c.Path("changed"), harness.Must(json.Marshal(content)), 0o600))
	return "changed"
}

// TestColleagueTakesOver has an agent, which must follow the roots that name holders.
func TestColleagueTakesOver(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Agent("a1", "eu", m.Found())
	m.AwaitIdle(1)
	founder := computerOf(m, "founder")
	bob := computerOf(m, "bob")
	carol := computerOf(m, "carol")
	founder.publishes("1.0.0")
	require.Regexp(t, "^redflag: you cannot sign.*\n.*operator join NAME", founder.fails("patches", "setup", "--out", "timer", "--keys", "none"), "before the first question")
	bob.joins(founder)
	secret := string(harness.Must(os.ReadFile(m.Path("bob", "operator.json"))))
	secret = regexp.MustCompile(`rfk\.[\w.-]+\.(\w+)`).FindStringSubmatch(secret)[1]
	require.NotRegexp(t, secret+"|PRIVATE|rfk", m.Sh("cat "+m.Path("bob.request")+" "+m.Path("bob.reply")))

	t.Log("each step can be repeated, but revoked keys are never offered again")
	founder.Run("operator", "add", "bob.request", "--yes")
	bob.Run("operator", "join", "bob", "--reply", "bob.reply", "--yes")
	require.EqualValues(t, 2, keysStatus(m)["root"].Cluster)
	require.Contains(t, bob.fails("operator", "join", "bob"), "has joined as bob before")

	t.Log("they sign in turn, also after the other has replaced the key of the last signature")
	bob.publishes("1.1.0")
	founder.publishes("1.2.0")
	founder.Run("keys", "rotate", "targets")
	bob.publishes("1.3.0")
	require.Regexp(t, `(?s)root .* by founder .*targets .* by founder `, bob.Run("keys", "status"))
	carol.joins(bob)
	founder.publishes("1.4.0")

	t.Log("the first computer is lost")
	_, warning, err := bob.Try("operator", "revoke", "founder")
	require.NoError(t, err)
	require.Contains(t, warning, "redflag keys revoke founder")
	require.Regexp(t, `^revoked 2 signing keys of founder\n.*\n  root \w+$`, bob.Run("keys", "revoke", "founder"), "the recovery key stays")
	require.Contains(t, bob.fails("publish", "bob.reply", "--name", "app", "--version", "9", "--keys", m.Path("keys")), "no key that the cluster accepts")
	bob.Run("keys", "delegate", "patches", "--patch-sets-only", "--name", "timer")
	require.Regexp(t, `(?s)credential of bob is valid.*next renewal is due`, carol.Run("keys", "renew", "--yes"))
	carol.publishes("2.0.0")
	bob.RollOut("--version", "2.0.0", "--to", "all")
	require.Equal(t, "carol 2.0.0", m.Installed("a1"))

	dave := computerOf(m, "dave")
	dave.joins(carol)
	var self struct {
		ExpiresAt time.Time `json:"expires_at"`
	}
	require.NoError(t, json.Unmarshal([]byte(dave.Run("operator", "whoami")), &self))
	require.Greater(t, time.Until(self.ExpiresAt), 399*24*time.Hour, "a new credential lasts until the next renewal is due")

	require.Contains(t, bob.Run("keys", "revoke", "carol"), "redflag operator revoke carol")
	require.NoError(t, os.Rename(m.Path("keys", "recovery"), m.Path("safe")))
	bob.Run("operator", "recover", "rita", "--out", "rita.json", "--keys", m.Path("safe"))

	t.Log("whoever borrows the recovery key does not become its holder")
	computerOf(m, "erin").Run("operator", "join", "erin")
	bob.Run("operator", "add", "erin.request", "--yes", "--keys", m.Path("safe"))
	require.Contains(t, dave.Run("keys", "revoke", "bob"), "revoked 2 signing keys of bob")
}

func TestJoiningRefusesMistakes(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	founder := computerOf(m, "founder")
	bob := computerOf(m, "bob")
	other := computerOf(m, "other")

	t.Log("a person without keys is told before anything else, here before the lack of machines")
	require.NoError(t, os.Mkdir(m.Path("bob"), 0o700))
	founder.Run("operator", "create", "bob", "--role", "operator", "--out", m.Path("bob", "operator.json"))
	for _, command := range []string{"patches approve 2027-01 --security", "patches fix openssl", "publish n1/operator.json --name app --version 1", "keys renew"} {
		require.Regexp(t, "the cluster's keys are on another computer\n  next: get keys of your own with redflag operator join NAME", bob.fails(strings.Fields(command)...), command)
	}
	requested := bob.Run("operator", "join", "bob")
	require.Equal(t, requested, bob.Run("operator", "join", "bob"))
	require.Contains(t, bob.fails("patches", "approve", "2027-01"), "redflag operator join bob --reply FILE")

	require.Contains(t, founder.fails("operator", "add", "bob.request"), "nobody was added")
	require.Contains(t, founder.fails("operator", "add", "n1/operator.json"), "is not a request")
	require.Contains(t, founder.fails("operator", "add", "bob.request", "--yes"), "redflag operator revoke bob")
	require.EqualValues(t, 1, keysStatus(m)["root"].Cluster)
	founder.Run("operator", "revoke", "bob")

	t.Log("a file that was swapped has another fingerprint, and a reply for other keys is refused")
	request := harness.Must(os.ReadFile(m.Path("bob.request")))
	other.Run("operator", "join", "bob")
	swapped := fingerprintIn(founder.fails("operator", "add", "bob.request"))
	require.NotContains(t, []string{"", fingerprintIn(requested)}, swapped)
	require.NoError(t, os.WriteFile(m.Path("bob.request"), []byte(strings.ReplaceAll(string(request), "\n", "\r\n")), 0o600))
	require.Equal(t, fingerprintIn(requested), fingerprintIn(founder.fails("operator", "add", "bob.request")), "mail changes line ends")
	added := founder.Run("operator", "add", "bob.request", "--yes")
	require.Contains(t, other.fails("operator", "join", "bob", "--reply", "bob.reply", "--yes"), "is not for the keys of bob")
	moved := bob.changed("bob.reply", func(reply map[string]any) { reply["authorities"] = "another" })
	require.NotContains(t, []string{"", fingerprintIn(added)}, fingerprintIn(bob.fails("operator", "join", "bob", "--reply", moved)))

	t.Log("the node's metadata must follow from the admin's")
	foreign := harness.NewMesh(t)
	foreign.Found()
	root := harness.Must(os.ReadFile(foreign.Path("keys", "root.json")))
	for field, value := range map[string]any{"root": root, "targets_version": 7} {
		reply := bob.changed("bob.reply", func(reply map[string]any) { reply["trust"].(map[string]any)[field] = value })
		require.Regexp(t, "the cluster's root|the node has version 1", bob.fails("operator", "join", "bob", "--reply", reply, "--yes"))
		require.NoFileExists(t, m.Path("bob", "keys", "root.json"))
	}

	_, notes, err := bob.Try("operator", "join", "bob", "--reply", "bob.reply", "--yes")
	require.NoError(t, err, notes)
	require.Contains(t, notes, "your earlier credential is now in")
	bob.publishes("1.0.0")
}

func TestJoiningWaitsForTheSecondRootKey(t *testing.T) {
	t.Parallel()
	m := harness.NewMesh(t)
	m.Found()
	founder := computerOf(m, "founder")
	bob := computerOf(m, "bob")
	carol := computerOf(m, "carol")
	bob.joins(founder)
	founder.Run("keys", "add", "root", "--public-key", m.Path("bob", "keys", "keys", "bob-root.pub"), "--threshold", "2")
	founder.Run("keys", "status")
	bob.Run("keys", "status")
	bob.Run("keys", "sign", "--staged", m.Path("keys", "staged"), "--yes")
	founder.Run("keys", "push")

	carol.Run("operator", "join", "carol")
	require.Regexp(t, `(?s)carol is an admin, but cannot sign yet.*1 of 2.*keys sign --staged`, founder.Run("operator", "add", "carol.request", "--yes"))
	require.Contains(t, carol.Run("operator", "join", "carol", "--reply", "carol.reply", "--yes"), "you cannot sign until")
	require.Contains(t, carol.fails("patches", "approve", "2027-01"), "not added yet")
	bob.Run("keys", "status")
	_, review, err := bob.Try("keys", "sign", "--staged", m.Path("keys", "staged"), "--yes")
	require.NoError(t, err)
	require.Contains(t, review, "is held by carol")
	founder.Run("keys", "push")
	require.Contains(t, carol.Run("operator", "join", "carol", "--reply", "carol.reply", "--yes"), "a change of the root needs the signatures of 2 keys")
	carol.publishes("1.0.0")
}
