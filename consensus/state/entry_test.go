package state

import (
	"crypto/ed25519"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/internal/oidc/idtoken"
)

var update = flag.Bool("update", false, "rewrite the golden files of the current entry schema")

// samples returns one body of each type, in an order in which all of them can be
// applied.
func samples() []body {
	meta := func(n int64) *Metadata { return &Metadata{n, []byte("{}")} }
	failed := api.Report{
		ID: "p1", CommandID: "r1:a1", State: api.StateFailed, At: epoch.Add(time.Nanosecond),
		Failure:  &api.Failure{Class: api.ErrorNetwork, Message: "no peers"},
		Transfer: &api.Transfer{FromPeers: 1, FromNodes: 2, ToPeers: 3, Total: 4, Done: 3},
	}
	retried, exit := failed, 3
	retried.CommandID = "r3:a1"
	retried.Log = &api.ExecutionLog{ExitCode: &exit, Stdout: "out", Stderr: "err", Cut: true, Steps: []api.Step{{Name: "download", Millis: 12}}}
	return []body{
		InitCluster{"c1", []byte("pem"), []byte("ca"), []byte("online"), []byte("pkix"), digest("operator"), nil, 0},
		PutNode{Node: api.Node{ID: "n1", Region: "eu", MeshAddr: "n1:7421", KeyID: hexDigest("n1")}},
		token("t1", api.TokenAgent, 3, map[string]string{"site": "a"}),
		enrol("a1", "eu", "t1", map[string]string{"role": "kiosk", "floor": "1"}),
		PutTrust{Root: meta(1)},
		artifact("app", "1.0.0", 1),
		rollout("r1", api.Selector{Regions: []string{"eu"}, Labels: map[string]string{"role": "kiosk"}}),
		lease("a1", "r1:a1"),
		report("a1", failed),
		rollout("r2", api.Selector{All: true}),
		CancelRollout{"r2"},
		ChangeSettings{Values: map[api.SettingKey]string{api.SettingDebug: "true"}, By: "operator"},
		Tick{},
		Announce{NodeID: "n1", Level: 2},
		batchOf(report("a1", says("p1", "r1:a1", api.StateFailed))),
		RevokeToken{"t1"},
		RemoveNode{ID: "n1"},
		PutOnlineKey{Sealed: []byte("next"), Public: []byte("next pkix")},
		EditSettings{
			Layer: "label:role=kiosk", Values: map[api.SettingKey]string{api.SettingPollIdle: "30s", api.SettingDebug: "true"},
			For: time.Hour, By: "operator", CorrelationID: hexDigest("s")[:32],
		},
		EditSettings{Undoes: 1, By: "operator"},
		EditSettings{Layer: "agent:a1", Values: map[api.SettingKey]string{api.SettingDebug: "true"}, By: "operator"},
		planned(rollout("r3", api.Selector{All: true}), fullPlan()),
		lease("a1", "r3:a1"),
		report("a1", retried),
		lease("a1", "r3:a1:2"),
		CancelCommand{"r3:a1:2"},
		ChangeRollout{ID: "r3", Action: api.RolloutPause, Reason: "lunch"},
		ChangeCA{Version: 0, Stage: api.CASpread, Authorities: []byte("pem, next"), SealedKey: []byte("ca"), SealedNext: []byte("next")},
		ConfirmTrust{Members: []Confirmation{{ID: "a1", Version: 7, Issuer: "ab"}, {Node: true, ID: "n9", Version: 7, Issuer: "ab"}}},
		RevokeAgent{ID: "a1", Until: epoch.Add(time.Hour)},
		Audit{Records: []api.AuditRecord{{Who: "alice", Action: "POST /v1/rollouts", From: "192.0.2.1"}}},
		PutOperator{Operator: api.Operator{ID: "alice", Role: api.OperatorRuns, Scope: &api.Selector{Regions: []string{"eu"}}}, SecretHash: digest("alice")},
		RevokeOperator{"alice"},
		token("t2", api.TokenAgent, 1, nil),
		enrol("a2", "us", "t2", map[string]string{"floor": "2"}),
		LabelAgent{AgentID: "a2", Set: map[string]string{"role": "till"}, Remove: []string{"floor"}},
		PutNode{Node: api.Node{ID: "n2", Region: "eu", MeshAddr: "n2:7421", KeyID: hexDigest("n2")}},
		AssignCoordinators{Leases: []CoordinatorLease{{Region: "eu", Node: "n2", For: 15 * time.Second, HandOver: true}}},
		WithdrawAgent{"a1"},
		RotateSealingKey{
			ID: hexDigest("sealing"), CAVersion: 28, SealedCAKey: []byte("ca 2"), SealedNextCAKey: []byte("next 2"),
			OnlineKeyPublic: []byte("pkix"), SealedOnlineKey: []byte("online 2"), NextOnlineKeyPublic: []byte("next pkix"), SealedNextOnlineKey: []byte("next 2"),
		},
		RemoveNode{ID: "n2", Stolen: true, Since: epoch},
		PutTrust{Root: &Metadata{2, signableRoot(2)}},
		recovery("zoe", epoch, sampleRootKeys...),
		PutOperator{Operator: api.Operator{ID: "bob", Role: api.OperatorAdmin}, SecretHash: digest("bob")},
		Announce{NodeID: "n2", Level: 6},
		CancelCommand{"r3:a2"},
		rollout("r4", api.Selector{All: true}),
		lease("a2", "r4:a2"),
		report("a2", says("p1", "r4:a2", api.StateSucceeded)),
		FollowUp{AgentID: "a2", Artifact: "app"},
		Unassign{"r4"},
		rollout("r5", api.Selector{All: true}),
		SetOffline{"r5", bitmapOf(1)},
		UpgradeOperator{ID: "bob", PublicKey: bob.Public()},
		signedBy(bob),
		MoveAgent{"a2", "eu"},
		RecordEvent{Step: StepOpen, Finding: Finding{
			EventKey: EventKey{api.EventRolloutFailed, "r5"}, Severity: api.SeverityWarning, Agents: bitmapOf(1), Count: 1, Of: 2, Time: epoch,
			Action: api.KindInstall, Artifact: "app", Version: "1.0.0", Wave: 1, Part: "r5.1",
		}},
		HandleEvent{ID: 1, By: "bob", Resolve: true},
	}
}

// samplesOfLevel10 returns entries for the agents of fleet.
func samplesOfLevel10() []body {
	announcing := lease("a2", "r6:a2")
	announcing.Announces = true
	return []body{
		planned(rollout("r6", api.Selector{All: true}), api.Plan{Soak: api.Duration(time.Hour)}),
		announcing,
		AnnounceChange{AgentID: "a2", CommandID: "r6:a2", Phase: api.PhaseInstalling, Asks: true},
		SetSilent{Rollout: "r6", Silent: []uint32{1}, Lost: []uint32{1}, Back: []uint32{1}},
		report("a2", says("p1", "r6:a2", api.StateSucceeded)),
		EndSoak{AgentID: "a2", CommandID: "r6:a2", Problem: "web.service has restarted 2 times"},
		planned(rollout("r7", api.Selector{All: true}), api.Plan{
			FetchAhead: true, FetchWindows: []api.Window{{Days: []int{2}, From: 60, To: 120, Zone: "UTC", Week: 2}}, KeepEarlier: true, Urgent: true,
			PerSite: 1, PerLabel: map[string]int{"role": 2}, OverrideHoldsAfter: api.Duration(time.Hour),
		}),
		Lease{AgentID: "a2", CommandIDs: []string{"r7:a2"}, NodeID: "n1", Duration: time.Minute, Site: "berlin"},
		AnnounceChange{AgentID: "a2", CommandID: "r7:a2", Phase: api.PhaseWaiting, Asks: true, Site: "berlin"},
		rollout("r8", api.Selector{All: true}),
		ReplaceCommand{AgentID: "a2", CommandID: "r7:a2", By: "r8"},
		RecordBackup{NodeID: "n1"},
		RecordRestore{Authorities: []byte("ca"), SealedCAKey: []byte("key")},
		AdmitAgent{api.Agent{ID: "a9", Region: "eu", Labels: map[string]string{"site": "berlin"}, KeyID: hexDigest("a9"), Machine: "m"}},
		PutTrust{EarlierRoots: []Metadata{{2, []byte("root 2")}}, Root: &Metadata{3, []byte("root 3")}},
		Accept{api.AcceptRequest{Packages: []string{"linux-*"}, Selector: api.Selector{All: true}, Reason: "a driver", Until: epoch.Add(day)}, "bob"},
		WithdrawException{1, "bob"},
	}
}

// samplesOfLevel11 returns entries for the cluster c1. The first must get the log index index.
func samplesOfLevel11(t *testing.T, index uint64) []body {
	t.Helper()
	var saved struct { // a token for bob's key, from epoch
		Keys  []api.IssuerKey
		Token string
	}
	b, err := os.ReadFile("testdata/schema1/id-token.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(b, &saved))
	token, err := idtoken.Parse(saved.Token)
	require.NoError(t, err)
	p := Provider{Index: index, Provider: api.Provider{
		Name: "company", Kind: api.ProviderPeople, Issuer: "https://login.example.org", ClientID: "cli", ViewerClientID: "page",
		AuthURL: "https://login.example.org/auth", Scopes: []string{"openid"}, Session: api.Duration(time.Hour), Keys: saved.Keys,
		Rules:     []api.ProviderRule{{Claims: map[string]string{"groups": "it"}, Role: api.OperatorRuns, Scope: &api.Selector{Regions: []string{"eu"}}}},
		Witnesses: []string{"n1"}, SingleWitness: true,
	}}
	stated := WitnessKeys{Provider: p.Name, NodeID: "n1", Number: 1, Keys: saved.Keys, PublicKey: nodeKeys["n1"].public}
	stated.Signature = ed25519.Sign(nodeKeys["n1"].private, stated.Claim(&p))
	reasoned := rollout("r9", api.Selector{All: true})
	reasoned.Reason = "CHG-1"
	return []body{
		PutProvider{p.Provider},
		stated,
		SignIn{Request: api.SignInRequest{Provider: p.Name, Token: saved.Token, PublicKey: bob.Public()}, Node: "n1", From: "192.0.2.1:5"},
		SignOut{"bob+" + token.ID()},
		RemoveProvider{p.Name},
		reasoned,
	}
}

// samplesOfLevel12 returns entries that are only encoded.
func samplesOfLevel12() []body {
	return []body{
		MakeWay{"r1", "a1", "a2"},
		DescribeSet{Version: "2026.1", Payload: []byte("deflated")},
		NoteLate{AgentID: "a1", Rollout: "r1"},
		SeeLate{Rollout: "r1", Agents: []string{"a1"}},
		ExtendOperator{ID: "bob", Until: 1 << 31},
		ReportPolicy{Name: "p", By: "bob", Report: api.PolicyReport{Selector: api.Selector{All: true}, Failure: api.PolicyProblem{Message: "m", Hint: "h"}}},
		NoteNotifier{Operator: "bob", Failing: true},
		InitCluster{ClusterID: "c1", FounderKey: bob.Public(), Level: 14},
	}
}

// samplesOfPolicies returns entries of policies, which are only encoded.
func samplesOfPolicies() []body {
	signed := &api.SignedPolicy{Content: []byte("{}"), Signatures: map[string][]byte{"k": {1}}}
	return []body{
		ReportPolicy{Name: "p", By: "bob", Report: api.PolicyReport{Computer: "office", FirstWave: &api.Wave{Agents: 1}, Signed: signed}},
		PausePolicy{Name: "p", By: "bob", Reason: "stocktaking", Resume: true},
		RemovePolicy{Name: "p", By: "bob", File: "/p.yaml"},
	}
}

// bob is the key of an operator, always the same one.
var bob, _ = api.TokenKey("c1", "rfo.bob.secret")

func signedBy(key api.OperatorKey) Signed {
	e, err := Sign(key.Sign(api.SignedRequest{Time: epoch.Unix(), ID: "1", Method: "DELETE", Path: "/v1/tokens/t2"}), RevokeToken{"t2"})
	if err != nil {
		panic(err)
	}
	e.Node, e.From, e.CorrelationID = "n1", "192.0.2.1:5", hexDigest("s")[:32]
	return e
}

// fullPlan returns a plan with every field set.
func fullPlan() api.Plan {
	return api.Plan{
		Waves: []api.Wave{{Agents: 1}, {Percent: 50}}, RegionOrder: []string{"eu", "us"},
		SuccessPercent: 90, MaxFailurePercent: 20, Dynamic: true,
		Windows: []api.Window{{Days: []int{1, 2}, From: 60, To: 120, Zone: "Europe/Berlin"}},
		Gates:   api.Gates{DiskFree: 1, LoadPercent: 2, Power: true, Battery: 3, PackageLock: true},
		Retries: api.RetryPolicy{api.ErrorNetwork: {Tries: 2, Base: 0, Limit: api.Duration(time.Minute)}},
		Timeout: api.Duration(time.Hour), Expiry: api.Duration(24 * time.Hour),
	}
}

func bitmapOf(ordinals ...uint32) []byte {
	encoded, err := encodeBitmap(roaring.BitmapOf(ordinals...))
	if err != nil {
		panic(err)
	}
	return encoded
}

func planned(e CreateRollout, p api.Plan) CreateRollout {
	e.Plan = &p
	return e
}

func samplesOfLevel14() []body {
	completed := planned(rollout("r9", api.Selector{All: true}), api.Plan{NoFailures: true, NoSoak: true, NoSiteLimit: true, NoEarlyDownload: true})
	completed.Defaults, completed.Preferred = true, [][]byte{{1}}
	return []body{
		completed,
		Lease{AgentID: "a2", CommandIDs: []string{"r9:a2"}, NodeID: "n1", Duration: time.Minute, Site: "berlin", SiteSize: 2, Voter: true},
		AnnounceChange{AgentID: "a2", CommandID: "r9:a2", Phase: api.PhaseInstalling, Asks: true, Site: "berlin", SiteSize: 2, Voter: true},
		NoteRepair{AgentID: "a2", CommandID: "r9:a2"},
	}
}

// The bytes of an entry must never change, because the migration reads old logs.
//
// The files state*.hex have the hashes of the states that the samples produce at Floor. No release has written them, so
// they show only that an effect has changed since they were last updated. Such a change is a fault, because nodes of the
// last release apply the same log. TestNewestReleasesLog in e2e/compat compares with what that release has stored.
func TestGoldenEntries(t *testing.T) {
	r := newRig(t)
	seen := map[EntryType]int{}
	for i, b := range slices.Concat(samples(), samplesOfLevel10(), samplesOfLevel11(t, 1), samplesOfLevel12(), samplesOfPolicies(), samplesOfLevel14()) {
		entry, err := EncodeEntry(b.entryType(), epoch.Add(time.Duration(i)*time.Second), b)
		require.NoError(t, err)
		name := fmt.Sprintf("%02d.hex", b.entryType())
		if seen[b.entryType()]++; seen[b.entryType()] > 1 {
			name = fmt.Sprintf("%02d-%d.hex", b.entryType(), seen[b.entryType()])
		}
		golden(t, name, entry)
		_, decoded, err := decodeEntry(entry)
		require.NoError(t, err)
		if b.entryType() == TypeBatch {
			records, err := DecodeBatch(entry)
			require.NoError(t, err)
			decoded = Batch{records}
		}
		if e, ok := decoded.(signed); ok {
			decoded = e.Signed
		}
		require.Equal(t, b, decoded)
	}
	require.Len(t, seen, len(bodies), "a type has no sample")
	r.amend(samples())
	sum, err := r.Hash()
	require.NoError(t, err)
	golden(t, "state.hex", sum)
	r = fleet(t)
	r.must(firstNode, announce("n1", Floor))
	r.must(samplesOfLevel10()...)
	sum, err = r.Hash()
	require.NoError(t, err)
	golden(t, "state-10.hex", sum)
	r = fleet(t)
	r.must(firstNode, InitCluster{ClusterID: "c1", Authorities: []byte("pem"), OperatorTokenHash: digest("operator")}, announce("n1", Floor))
	r.must(samplesOfLevel11(t, r.index+1)...)
	sum, err = r.Hash()
	require.NoError(t, err)
	golden(t, "state-11.hex", sum)
}

// amend applies samples without asking for signatures. It first adapts those that this version would refuse, because
// their bytes must not change.
func (r *rig) amend(samples []body) {
	r.Helper()
	for _, b := range samples {
		switch e := b.(type) {
		case Announce: // its level is below Floor; a Tick keeps the indexes of the later samples
			b = Tick{}
		case InitCluster:
			e.Level = Floor
			b = e
		case CreateToken:
			b = withOwnLabels(e)
		}
		require.NoError(r, r.Amend(mustEncode(r, b)), "%T", b)
	}
	r.index = r.Applied()
}

func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", "schema1", name)
	if *update {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, []byte(hex.EncodeToString(got)+"\n"), 0o600))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), hex.EncodeToString(got)+"\n", name)
}

func TestEncodeEntry(t *testing.T) {
	byValue, err := EncodeEntry(TypeTick, epoch, Tick{})
	require.NoError(t, err)
	byPointer, err := EncodeEntry(TypeTick, epoch, &Tick{})
	require.NoError(t, err)
	require.Equal(t, byValue, byPointer)
	require.Equal(t, TypeTick, TypeOfEntry(byValue))
	_, err = EncodeEntry(TypeLease, epoch, Tick{})
	require.Error(t, err)
	_, err = EncodeEntry(TypeTick, epoch, "tick")
	require.Error(t, err)
	large := ChangeSettings{By: string(make([]byte, MaxEntry))}
	_, err = EncodeEntry(TypeChangeSettings, epoch, large)
	require.Equal(t, api.CodeTooLarge, api.CodeOf(err))
	_, err = EncodeEntry(TypePutTrust, epoch, PutTrust{Root: &Metadata{1, make([]byte, MaxEntry)}})
	require.NoError(t, err, "metadata may be larger")
}

// What is encoded can be applied: otherwise one request could stop every node for good.
func TestEncodeRefusesWhatDoesNotDecode(t *testing.T) {
	long := make([]string, maxElements+1)
	scan := says("p", "r1:a1", api.StateSucceeded)
	scan.Inventory = &api.Inventory{Sources: long}
	signed, err := Sign(api.SignedRequest{}, RevokeToken{"\xff"})
	require.NoError(t, err)
	for _, b := range []body{
		CancelCommand{"\xff"},
		RevokeToken{"\xff"},
		ChangeRollout{ID: "\xff"},
		signed, lease("a1", "\xff"), lease("a1", long...),
		report("a1", says("p", "r1:a1", api.StateRunning), scan), rollout("r1", api.Selector{Agents: long}),
	} {
		_, err := EncodeEntry(b.entryType(), epoch, b)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), "%T: %v", b, err)
		if IsBatchable(b.entryType()) {
			_, err = EncodeRecord(b.entryType(), b)
			require.Equal(t, api.CodeInvalid, api.CodeOf(err), "%T: %v", b, err)
		}
	}
	for _, b := range samples() { // with numbers, texts and lists of every size
		enc, err := marshal(b)
		require.NoError(t, err)
		require.True(t, decodable(enc), "%T", b)
	}
	_, err = EncodeRecord(TypeLease, lease("a1", long[1:]...))
	require.NoError(t, err)
}

// An entry that this version cannot apply stops the machine and changes nothing.
func TestCorruptEntries(t *testing.T) {
	r := busy(t)
	before, applied := r.hash(), r.Applied()
	tick, err := EncodeEntry(TypeTick, epoch, Tick{})
	require.NoError(t, err)
	change := func(at int, to byte) []byte {
		e := append([]byte(nil), tick...)
		e[at] = to
		return e
	}
	for name, entry := range map[string][]byte{
		"nothing":        nil,
		"short":          tick[:entryHeader-1],
		"magic":          change(0, 0),
		"schema":         change(1, 2),
		"type":           change(3, 99),
		"body":           change(entryHeader, 0xFF),
		"no body":        tick[:entryHeader],
		"trailing bytes": append(change(0, entryMagic), 0),
	} {
		require.ErrorIs(t, CheckEntry(entry), ErrCorrupt, name)
		results, err := r.Apply(Entry{applied + 1, tick}, Entry{applied + 2, entry}, Entry{applied + 3, tick})
		require.ErrorIs(t, err, ErrCorrupt, name)
		if applied == r.Applied()-1 {
			require.Len(t, results, 1)
			applied, before = r.Applied(), r.hash()
		}
		require.Equal(t, before, r.hash(), name)
	}
}

func TestApplySkipsWhatWasApplied(t *testing.T) {
	r := busy(t)
	before := r.hash()
	entry, err := EncodeEntry(TypeCancelRollout, epoch, CancelRollout{"r1"})
	require.NoError(t, err)
	for _, index := range []uint64{0, 1, r.index} {
		results, err := r.Apply(Entry{index, entry})
		require.NoError(t, err)
		require.Equal(t, []Result{{Index: index}}, results)
	}
	require.Equal(t, before, r.hash())
}

func TestResultCrossesTheWire(t *testing.T) {
	want := Result{Index: 7, Errors: []*api.Error{nil, api.Errorf(api.CodeConflict, "no").WithHint("try")}}
	b, err := marshal(want)
	require.NoError(t, err)
	var got Result
	require.NoError(t, unmarshal(b, &got))
	require.Equal(t, want, got)
	require.EqualError(t, got.Err(), "no (try)")
	require.NoError(t, Result{Errors: []*api.Error{nil}}.Err())
}

func TestClosed(t *testing.T) {
	r := busy(t)
	require.NoError(t, r.Close())
	require.NoError(t, r.Close())
	_, err := r.Apply(Entry{r.index + 1, mustEncode(t, Tick{})})
	require.ErrorIs(t, err, ErrClosed)
	_, err = r.Snapshot()
	require.ErrorIs(t, err, ErrClosed)
	require.ErrorIs(t, r.Flush(), ErrClosed)
	require.Empty(t, r.Nodes())
	require.Empty(t, r.Agents("", 0, nil))
	require.Empty(t, r.Rollouts())
	_, ok := r.Agent("a1")
	require.False(t, ok)
}

func mustEncode(tb testing.TB, b body) []byte {
	tb.Helper()
	entry, err := EncodeEntry(b.entryType(), epoch, b)
	require.NoError(tb, err)
	return entry
}
