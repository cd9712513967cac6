package events

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/testing/referencetest"
	"redflag/internal/testing/tier"
	"redflag/node/replica/replicatest"
	"redflag/trust/pki"
)

// fleet is a real replicated state, whose leader sees the polls and the time that the test chooses.
type fleet struct {
	*replicatest.Replica
	t        *testing.T
	now      time.Time
	polls    map[string]*api.Presence // last polls of the agents that are running
	agents   agentWatch
	rollouts *rolloutWatch
	rec      *recorder
	seq      uint64
}

func newFleet(t *testing.T, agents int) *fleet {
	t.Helper()
	t.Parallel()
	f := &fleet{Replica: replicatest.New(t), t: t, now: time.Now(), polls: map[string]*api.Presence{}}
	f.newLeader()
	secret := pki.HashSecret("t")
	f.Must(state.TypeCreateToken, state.CreateToken{Token: api.Token{ID: "t", Kind: api.TokenAgent, Seats: agents}, SecretHash: secret, TTL: time.Hour})
	var group errgroup.Group
	group.SetLimit(200)
	for i := range agents {
		id := fmt.Sprint("a", i)
		f.on(id)
		group.Go(func() error {
			agent := api.Agent{ID: id, Region: "eu", KeyID: fmt.Sprintf("%x", sha256.Sum256([]byte(id)))}
			_, err := f.Propose(t.Context(), state.TypeEnrolAgent, state.EnrolAgent{Agent: agent, TokenID: "t", TokenSecretHash: secret})
			return err
		})
	}
	require.NoError(t, group.Wait())
	return f
}

func (f *fleet) on(id string) { f.polls[id] = &api.Presence{AgentID: id} }

func (f *fleet) newLeader() {
	f.agents, f.rollouts, f.rec = agentWatch{}, newRolloutWatch(&results{}), newRecorder(f.Replica.Replica, hclog.NewNullLogger())
}

// after runs one round of the leader now and another after d. It returns what a reader of the feed gets.
func (f *fleet) after(d time.Duration) []string {
	f.t.Helper()
	return slices.Concat(f.round(0), f.round(d))
}

func (f *fleet) round(d time.Duration) []string {
	f.t.Helper()
	f.now = f.now.Add(d)
	for _, p := range f.polls {
		p.LastPoll = f.now
	}
	st, ctx := f.State(), f.t.Context()
	seen := observations{f.ID: observe(st, slices.Collect(maps.Values(f.polls)), f.now)}
	f.rec.record(ctx, f.now, AgentKinds, f.agents.find(st, seen, roaring.New(), f.now))
	f.rollouts.noteActivity(st, seen, f.now)
	found, err := f.rollouts.find(st, f.now)
	require.NoError(f.t, err)
	f.rec.record(ctx, f.now, rolloutKinds, found)
	return f.news()
}

// news returns what a reader of the feed gets.
func (f *fleet) news() (titles []string) {
	st := f.State()
	for e := range st.Events(f.seq, false) {
		described := describe(st, e, listedAgents)
		titles, f.seq = append(titles, described.Title()), e.Seq
	}
	return titles
}

// tells requires that exactly these events appear within d.
func (f *fleet) tells(d time.Duration, titles ...string) {
	f.t.Helper()
	require.ElementsMatch(f.t, titles, f.after(d))
}

const threePolls = 3 * time.Minute

func TestSilentRegionIsTwoEvents(t *testing.T) {
	tier.Computes(t)
	f := newFleet(t, 10_000)
	var told []string
	for i := range 10_000 { // one site after the other
		delete(f.polls, fmt.Sprint("a", i))
		if i%1000 == 0 {
			told = append(told, f.round(time.Minute)...)
		}
	}
	told = append(told, f.after(threePolls)...)
	require.Len(t, told, 2)
	require.Equal(t, "warning: a0 is silent (not reporting to RedFlag)", told[0])
	require.Regexp(t, "^critical: a.* and 4996 more are silent: region eu has lost contact with 5001 of 10000 machines$", told[1])
	require.Equal(t, 10_000, Unresolved(f.State())[0].Count)
	require.Less(t, len(f.State().UnresolvedEvents()[0].Agents), 100, "bytes")

	f.newLeader()
	f.tells(threePolls)
	told = f.round(time.Hour)
	require.Len(t, told, 2, "the agents that were not announced yet")
	require.Regexp(t, " and 9995 more are silent", told[0])
	f.tells(time.Hour)
	for i := range 10_000 {
		f.on(fmt.Sprint("a", i))
	}
	require.Len(t, f.round(time.Minute), 2)
	require.Empty(t, Unresolved(f.State()))
}

// ship returns a fleet whose region has a node that the leader may not reach, and a function for one round of the leader.
func ship(t *testing.T, agents int) (f *fleet, round func(d time.Duration, aboard, ashore map[string]*api.Presence) []string) {
	t.Helper()
	f = newFleet(t, agents)
	var lost nodeWatch
	return f, func(d time.Duration, aboard, ashore map[string]*api.Presence) []string {
		f.now = f.now.Add(d)
		for _, p := range f.polls {
			p.LastPoll = f.now
		}
		st := f.State()
		seen := observations{"shore": observe(st, slices.Collect(maps.Values(ashore)), f.now)}
		if aboard != nil {
			seen[f.ID] = observe(st, slices.Collect(maps.Values(aboard)), f.now)
		}
		f.rec.record(t.Context(), f.now, AgentKinds, f.agents.find(st, seen, roaring.New(), f.now))
		nodes := []api.Node{{ID: f.ID, Region: f.Region, Alive: aboard != nil}}
		f.rec.record(t.Context(), f.now, []api.EventKind{api.EventNodeLost}, lost.find(st, nodes, f.agents.cutOff, f.now))
		return f.news()
	}
}

func TestCutOffRegionIsOneEvent(t *testing.T) {
	f, round := ship(t, 5)
	summary := "a0, a1, a2, a3, a4: region eu is cut off: its nodes (" + f.ID + ") and 5 of 5 machines do not answer"
	told := round(0, f.polls, nil)
	for i := range 3 * 24 * 6 {
		if told = append(told, round(10*time.Minute, nil, nil)...); i == 100 {
			f.newLeader()
		}
	}
	require.Equal(t, []string{"critical: " + summary}, told)
	require.Equal(t, []string{"resolved: " + summary}, round(time.Second, nil, f.polls), "the agents are back before their node")
	require.Empty(t, round(20*time.Second, map[string]*api.Presence{}, nil), "the node is back, and they are on their way to it")
	require.Empty(t, round(20*time.Second, f.polls, nil))
}

func TestLostNodeIsNoCutIfItsAgentsMove(t *testing.T) {
	f, round := ship(t, 2)
	require.Empty(t, slices.Concat(round(0, f.polls, nil), round(time.Second, nil, nil), round(80*time.Second, nil, nil)))
	require.Equal(t, []string{"critical: node " + f.ID + " does not answer"}, round(10*time.Second, nil, f.polls))
}

func TestAcknowledgementHidesNoOtherAgent(t *testing.T) {
	f := newFleet(t, 3)
	delete(f.polls, "a0")
	f.tells(time.Minute) // the time that an agent needs to find another node
	f.tells(threePolls, "warning: a0 is silent (not reporting to RedFlag)")
	f.Must(state.TypeHandleEvent, state.HandleEvent{ID: 1, By: "ops"})
	f.tells(threePolls)
	delete(f.polls, "a1")
	f.tells(threePolls, "warning: a0, a1 are silent (not reporting to RedFlag)")
	f.Must(state.TypeEditSettings, state.EditSettings{Layer: "cluster", Values: map[api.SettingKey]string{api.SettingSilentAfter: "72h"}})
	f.tells(0, "resolved: a0, a1 are silent (not reporting to RedFlag)")
}

func TestFlappingAgentStaysOneEvent(t *testing.T) {
	f := newFleet(t, 1)
	told := 0
	for range 10 {
		delete(f.polls, "a0")
		told += len(f.after(threePolls))
		f.on("a0")
		told += len(f.after(time.Minute))
	}
	require.Equal(t, 2*flapping+1, told)
	require.Len(t, f.after(time.Hour), 1)
	require.Empty(t, Unresolved(f.State()))
}

func TestBrokenAgents(t *testing.T) {
	f := newFleet(t, 4)
	f.polls["a0"].Readiness = &api.Readiness{Degraded: "disk full"}
	f.polls["a1"].Process.Restarts = 4
	f.polls["a2"].Copies = []string{"192.0.2.1", "192.0.2.2"}
	f.polls["a3"].Process.Restarts = 1
	f.tells(0, "warning: a0 cannot install anything: a disk is full or read-only (degraded)",
		"warning: a1: the RedFlag agent is restarting in a loop", "warning: a2 has been cloned: two computers report under one name")
	clear(f.polls) // the node has restarted
	f.tells(time.Minute)
}

func TestMachineWithoutARecentScanIsUnknown(t *testing.T) {
	f := newFleet(t, 1)
	f.Scan("scanned", api.Inventory{Manager: "apt"})
	require.Empty(t, findBlind(f.State(), f.now))
	found := findBlind(f.State(), f.now.Add(2*api.EvidenceLife))
	require.Len(t, found, 1)
	require.Equal(t, "eu/"+string(api.CaveatNoScan), found[0].Subject)
	require.EqualValues(t, 2, decode(found[0].Agents).GetCardinality())
}

func TestOnlyALongHoldIsAnEvent(t *testing.T) {
	f := newFleet(t, 2)
	f.polls["a0"].Progress = []api.Progress{{CommandID: "r1:a0", Phase: api.PhaseHeld, Waiting: "held by till.lock"}}
	f.polls["a1"].Readiness = &api.Readiness{Blocked: []api.Blocked{{Gate: api.GateHold}}} // no change waits
	f.tells(30 * time.Minute)
	f.tells(31*time.Minute, "warning: a0 is held by a person or a program there, so that an update cannot begin")
}

func TestNodeSpeaksOnlyOfItself(t *testing.T) {
	f := newFleet(t, 1)
	own := append(Expiry(ExpiringMetadata, "root", f.now, true), Unhealthy(f.ID, "disk"))
	claims := append(slices.Clone(own), Unhealthy("other", "disk"), finding(api.EventNodeLost, "other", api.SeverityCritical))
	require.Equal(t, own, findOwn(f.State(), observations{f.ID: {Own: claims}}))
	f.rec.record(t.Context(), f.now, ownKinds, own)
	require.Equal(t, own[2:], findOwn(f.State(), observations{"other": {}}), "a node that does not answer is not healthy")
}

const eventsIntro = `# Kinds of event

[Events](../operations/events.md) says how to be told of these events, and names those that the notifier
itself sends. Names with a dot are [settings](settings.md).

`

// kindComment is the form of the comment of a kind.
var kindComment = regexp.MustCompile(`^\w+ \((.+?)\) opens (when .+)\. It is resolved (.+)\.$`)

// kindComments returns the comments of the constants in api/event.go that are kinds.
func kindComments(t *testing.T) map[api.EventKind]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../../api/event.go", nil, parser.ParseComments|parser.SkipObjectResolution)
	require.NoError(t, err)
	comments := map[api.EventKind]string{}
	for n := range ast.Preorder(file) {
		if spec, ok := n.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == "EventKind" {
			value := strings.Trim(spec.Values[0].(*ast.BasicLit).Value, `"`)
			comments[api.EventKind(value)] = strings.Join(strings.Fields(spec.Doc.Text()), " ")
		}
	}
	return comments
}

func TestEveryKindHasWordsAndIsDocumented(t *testing.T) {
	f, comments := newFleet(t, 1), kindComments(t)
	require.Len(t, comments, len(api.EventKinds))
	var page strings.Builder
	page.WriteString(eventsIntro + referencetest.Header("kind", "severity", "opens", "is resolved"))
	for _, kind := range slices.Sorted(slices.Values(api.EventKinds)) {
		e := describe(f.State(), &state.Event{Finding: about(finding(kind, "ca/x\n\x1b", api.SeverityWarning), roaring.BitmapOf(0, 7))}, listedAgents)
		require.NotRegexp(t, `[{}_\n\x1b]`, e.Summary+e.Advice)
		require.Regexp(t, kindComment, comments[kind], kind)
		m := kindComment.FindStringSubmatch(comments[kind])
		page.WriteString(referencetest.Row(referencetest.Code(string(kind)), m[1], m[2], m[3]))
	}
	referencetest.Check(t, "../../docs/reference/events.md", page.String())
}
