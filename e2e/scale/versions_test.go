//go:build linux

package scale

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/api"
	"redflag/e2e/harness"
	"redflag/internal/testing/testport"
	"redflag/internal/testing/tier"
	"redflag/node/identity"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// TestManyVersions: 1,000 versions, each with a delta, cost a machine and a node little more than ten.
func TestManyVersions(t *testing.T) {
	tier.Release(t, "publishes 1,000 versions, and watches the node for minutes")
	m := harness.NewMesh(t)
	addr := testport.Addr(t)
	c := &catalog{Mesh: m, relay: newRelay(t, addr)}
	n1 := m.FoundBy(m.Node("n1", "eu", "--mesh-listen", addr, "--mesh-advertise", c.relay.addr))
	m.Run("settings", "set", "agent.scan_interval=0s")
	m.Agent("a1", "eu", n1)
	m.AwaitIdle(1)

	few := c.measureAt(10)
	c.publishInBatches(980)
	many := c.measureAt(1000)
	require.LessOrEqual(t, many.update, few.update+30_000)
	require.LessOrEqual(t, many.files, few.files+50)
	require.LessOrEqual(t, many.memory, few.memory+20_000_000)
}

// catalog publishes the versions 1, 2, 3 and so on of one artifact.
type catalog struct {
	*harness.Mesh

	relay  *relay // between the agent and the node
	newest int
}

type costs struct {
	update int64 // bytes to and from the machine
	memory int64 // bytes of the node
	files  int
}

// next returns the next version, which differs from the others in 200 bytes.
func (c *catalog) next() (version string, payload []byte) {
	c.newest++
	payload = harness.Random(0, 64<<10)
	copy(payload, harness.Random(uint64(c.newest), 200))
	return strconv.Itoa(c.newest), payload
}

// measureAt publishes with the CLI until there are so many versions, and installs the last two. After a rest,
// it takes the node's highest values.
func (c *catalog) measureAt(versions int) costs {
	const (
		rest = 30 * time.Second
		span = 2 * time.Minute // the longest time between two garbage collections
	)
	for c.newest < versions-2 {
		c.Publish(c.next())
	}
	c.update()
	found := costs{update: c.update()}
	c.requireAllPublished()
	busy := c.First.OwnMemory()
	time.Sleep(rest)
	for range span / time.Second {
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", c.First.Cmd.Process.Pid))
		require.NoError(c.T, err)
		found.files = max(found.files, len(files))
		found.memory = max(found.memory, c.First.OwnMemory())
		time.Sleep(time.Second)
	}
	c.T.Logf("%d versions: %+v; memory before the rest: %d", versions, found, busy)
	return found
}

// update publishes and installs the next version, and returns the machine's traffic.
func (c *catalog) update() int64 {
	before := c.relay.bytes.Load()
	version, payload := c.next()
	c.Publish(version, payload)
	c.RollOut("--version", version, "--to", "all")
	require.True(c.T, c.Has("a1", string(payload)))
	cost := c.relay.bytes.Load() - before
	require.Positive(c.T, cost, "the agent uses the relay")
	return cost
}

func (c *catalog) requireAllPublished() {
	p := c.publisher()
	artifacts, err := api.List[api.Artifact](c.T.Context(), p.Client, "/v1/artifacts", nil, 0)
	require.NoError(c.T, err)
	payloads := len(artifacts)
	for _, a := range artifacts {
		payloads += len(a.Deltas)
	}
	signed, err := p.Keys.Check(trust.RoleTargets, p.Keys.Targets(), time.Now())
	require.NoError(c.T, err)
	want := 2*c.newest - 1 // the first version has no delta
	require.Equal(c.T, []int{want, want}, []int{payloads, len(signed.Targets)})
}

// publishInBatches publishes until there are so many versions. A publication takes time in proportion to the signed
// metadata, so that names only the current batch, and all versions again at the end.
func (c *catalog) publishInBatches(versions int) {
	const batch = 5
	p := c.publisher()
	file := c.Path("app.bin")
	all := targetFiles{}
	for c.newest < versions {
		if c.newest%batch == 0 {
			base := api.TargetPath("app", strconv.Itoa(c.newest)) // of the next delta
			c.signAgain(p, func(signed targetFiles) {
				maps.Copy(all, signed)
				clear(signed)
				signed[base] = all[base]
			})
		}
		version, payload := c.next()
		require.NoError(c.T, os.WriteFile(file, payload, 0o600))
		_, err := p.File(c.T.Context(), file, "app", version, nil)
		require.NoError(c.T, err)
	}
	c.signAgain(p, func(signed targetFiles) { maps.Copy(signed, all) })
}

type targetFiles = map[string]*metadata.TargetFiles

// signAgain changes the list of signed targets. The node keeps its artifacts and payloads.
func (c *catalog) signAgain(p *publish.Publisher, change func(targetFiles)) {
	targets, err := trust.Parse[metadata.TargetsType](p.Keys.Targets())
	require.NoError(c.T, err)
	change(targets.Signed.Targets)
	targets.Signed.Version++
	targets.ClearSignatures()
	unsigned, err := targets.ToBytes(false)
	require.NoError(c.T, err)
	signed, err := p.Keys.Sign(signing.Staged{Targets: unsigned})
	require.NoError(c.T, err)
	require.NoError(c.T, p.Client.Do(c.T.Context(), http.MethodPut, "/v1/trust", api.TrustUpdate{Targets: signed.Targets}, nil))
	require.NoError(c.T, p.Keys.Commit(signed.Targets))
}

func (c *catalog) publisher() *publish.Publisher {
	var cred identity.Credential
	require.NoError(c.T, harness.ReadJSON(c.Path("n1", "operator.json"), &cred))
	keys, err := signing.Open(c.Path("keys"), signing.Options{})
	require.NoError(c.T, err)
	client := &api.Client{Servers: []string{c.First.Runtime.API}, Key: cred.Key, HTTP: http.DefaultClient}
	return &publish.Publisher{Client: client, Keys: keys, Dir: c.Path("keys"), Deltas: 1}
}
