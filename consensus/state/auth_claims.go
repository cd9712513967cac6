package state

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// claims lists the entries that nodes make on their own, without an operator's request. All
// others must be part of a Signed entry. Each is limited in what it can change: a stolen node
// can make all of them.
var claims = map[EntryType]claim{
	TypeLease:           {},
	TypeReports:         {},
	TypeAnnounceChange:  {},
	TypeEndSoak:         {},
	TypeReplaceCommand:  {}, // by a rollout of an operator
	TypeBatch:           {}, // of these five
	TypeConfirmTrust:    {},
	TypeFollowUp:        {}, // installs what an operator has assigned
	TypeMakeWay:         {}, // changes the order of machines beside a broken one
	TypeDescribeSet:     {}, // proves the signed hash
	TypeNoteLate:        {}, // delays a late machine once, for hours
	TypeNoteNotifier:    {}, // opens or postpones an event, and can hold back a standby's mail
	TypeRecoverOperator: {}, // proves the root keys
	TypeEnrolAgent:      {}, // proves a registration token
	TypePutNode: {from: func(e body, node string) bool { // the same, or changes the node itself
		return e.(PutNode).TokenID != "" || e.(PutNode).Node.ID == node
	}},
	TypeAnnounce: {from: func(e body, node string) bool { return e.(Announce).NodeID == node }},
	TypeAudit:    {from: func(e body, node string) bool { return e.(Audit).node() == node }},

	TypeSignIn:      {from: func(e body, node string) bool { return e.(SignIn).Node == node }}, // proves an ID token
	TypeWitnessKeys: {from: func(e body, node string) bool { return e.(WitnessKeys).NodeID == node }},

	TypeRecordBackup: {from: func(e body, node string) bool { return e.(RecordBackup).NodeID == node }},

	// The leader makes these, and accepts them from no other node.
	TypeInitCluster:        {leader: true},
	TypeTick:               {leader: true},
	TypeRecordEvent:        {leader: true},
	TypeSetOffline:         {leader: true},
	TypeSetSilent:          {leader: true},
	TypeAssignCoordinators: {leader: true},
	TypeRemoveNode: {leader: true, allows: func(t *tx, e body) bool { // a dead one
		return !e.(RemoveNode).Stolen && t.machine.index.clusterSettings().Duration(api.SettingRemoveDeadAfter) > 0
	}},
	TypeChangeCA: {leader: true, allows: func(t *tx, e body) bool { return t.continues(e.(ChangeCA)) }},
	TypePutTrust: {leader: true, allows: func(_ *tx, e body) bool { // renews the online signatures
		m := e.(PutTrust)
		return m.Root == nil && m.Targets == nil && len(m.Roles) == 0 && m.OnlineKey == nil
	}},
	TypeCreateRollout: {leader: true, allows: func(t *tx, e body) bool { return t.movesTask(e.(CreateRollout)) }},
	TypeCancelRollout: {leader: true, allows: func(t *tx, e body) bool { return t.taskMoved(e.(CancelRollout).ID) }},
}

// claim is an entry type that a node can make on its own.
type claim struct {
	leader bool                           // only the leader makes it
	from   func(e body, node string) bool // whether this node can make it; nil for all nodes
	allows func(t *tx, e body) bool       // nil for everything that apply accepts
}

// needsOperator returns the error for a change that no node can make on its own.
func needsOperator(typ EntryType) *api.Error {
	return api.Errorf(api.CodeDenied, "a change of type %d needs the signed request of an operator", typ).
		WithHint("send the request again; if its route is new, add it to the requests of consensus/state")
}

// checkClaim refuses an entry that needs an operator's signature and has none.
func (t *tx) checkClaim(e body) *api.Error {
	typ := e.entryType()
	c, ok := claims[typ]
	if t.machine.amends || typ == TypeSigned || (ok && c.allows == nil) || !t.signedOnly() || (ok && c.allows(t, e)) {
		return nil
	}
	return needsOperator(typ)
}

// signedOnly reports whether changes need an operator's signature: as soon as all nodes know
// signatures, and each operator who can make changes has a key. Then it stays so.
func (t *tx) signedOnly() bool {
	if t.machine.index.identity == nil || !t.uses(levelSigned) {
		return false
	}
	var only bool
	if t.get(keySignedOnly, &only) {
		return only
	}
	for _, op := range t.operators() {
		if op.lacksKey(t.now) {
			return false
		}
	}
	t.put(keySignedOnly, true)
	return true
}

// SignedOnly reports whether changes need an operator's signature at the time now. If they do
// not, lacking lists the operators who must get a key first. Before all nodes know
// signatures, lacking is empty.
func (m *Machine) SignedOnly(now time.Time) (only bool, lacking []string) {
	if _, founded := m.Cluster(); !founded || m.Level() < levelSigned {
		return false, nil
	}
	if m.read(keySignedOnly, &only) {
		return only, nil
	}
	for _, op := range m.Operators() {
		if op.lacksKey(now) {
			lacking = append(lacking, op.ID)
		}
	}
	return len(lacking) == 0, lacking
}

// CheckForwarded refuses an entry that the node from may not propose. The leader calls it,
// so that such entries do not get into the log.
func (m *Machine) CheckForwarded(from string, entry []byte, now time.Time) *api.Error {
	typ := TypeOfEntry(entry)
	c, ok := claims[typ]
	if ok && !c.leader && c.from == nil { // every poll causes these
		return nil
	}
	if only, _ := m.SignedOnly(now); !only {
		return nil
	}
	_, e, err := decodeEntry(entry)
	if err != nil {
		return nil //nolint:nilerr // the leader refuses entries that it cannot decode
	}
	if s, isSigned := e.(signed); isSigned {
		if s.Node != from {
			return notFrom(from)
		}
		cluster, _ := m.Cluster()
		op, _ := m.Operator(s.Request.Operator)
		return checkWhole(&s.Request, cluster.ID, &op, now)
	}
	switch {
	case !ok || c.leader:
		return needsOperator(typ)
	case !c.from(e, from):
		return notFrom(from)
	}
	return nil
}

func notFrom(node string) *api.Error {
	return api.Errorf(api.CodeDenied, "node %s may not propose this for another node", node)
}

// continues reports whether e is the next stage of the CA rotation that an operator started.
func (t *tx) continues(e ChangeCA) bool {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return false
	}
	have, got := certificates(c.Authorities), certificates(e.Authorities)
	if len(have) < 2 || len(e.SealedNext) > 0 {
		return false
	}
	if e.Stage == api.CAReissue {
		return slices.EqualFunc(got, [][]byte{have[1], have[0]}, bytes.Equal) && bytes.Equal(e.SealedKey, c.SealedNextCAKey)
	}
	return e.Stage == api.CASteady && slices.EqualFunc(got, have[:1], bytes.Equal) && bytes.Equal(e.SealedKey, c.SealedCAKey)
}

// inPool reports whether a rollout is for one agent of the pool.
func (t *tx) inPool(e CreateRollout) bool {
	terms := strings.Fields(t.machine.index.clusterSettings().Get(api.SettingPoolMembers))
	if !t.uses(levelAlternatives) {
		terms = lastValues(terms)
	}
	members, err := api.ParseSelector(terms...)
	if err != nil || (members.HasAlternatives() && !t.uses(levelAlternatives)) || len(e.Selector.Agents) != 1 || !sameSelector(e.Selector, api.Selector{Agents: e.Selector.Agents}) {
		return false
	}
	one := t.machine.index.selected(e.Selector)
	return one.GetCardinality() == 1 && one.AndCardinality(t.machine.index.selected(members)) == 1
}

// lastValues drops each label term that a later term overrides with another value. Below levelAlternatives,
// only the last value of a label counted.
func lastValues(terms []string) []string {
	last := map[string]string{}
	for _, term := range terms {
		key, _, _ := strings.Cut(term, "=")
		last[key] = term
	}
	return slices.DeleteFunc(slices.Clone(terms), func(term string) bool {
		key, _, label := strings.Cut(term, "=")
		return label && last[key] != term
	})
}

// movesTask reports whether a rollout gives an unfinished task of the pool to the next agent.
func (t *tx) movesTask(e CreateRollout) bool {
	task, try, ok := api.SplitPoolRollout(e.ID)
	var last rolloutRow
	return ok && try > 1 && e.CreatedBy == "" && t.get(idKey(keyRollout, api.PoolRollout(task, try-1)), &last) && t.inPool(e) &&
		e.Kind == last.Kind && e.Artifact == last.Artifact && e.Version == last.Version && e.RollbackOf == "" && e.RetryOf == "" &&
		(e.Reason == "" || !t.uses(LevelAccess)) && fills(api.Plan{}, e.plan())
}

// taskMoved reports whether the task of a pool's rollout was given to another agent.
func (t *tx) taskMoved(rollout string) bool {
	task, try, ok := api.SplitPoolRollout(rollout)
	return ok && t.get(idKey(keyRollout, api.PoolRollout(task, try+1)), &rolloutRow{})
}

// allIn reports whether the commands of all agents of a bitmap are in a state for which want
// returns true.
func (t *tx) allIn(rollout string, agents []byte, want func(api.State) bool) bool {
	named, err := decodeBitmap(agents)
	var row rolloutRow
	if err != nil || !t.get(idKey(keyRollout, rollout), &row) {
		return false
	}
	members, err := getMembers(t.batch, rollout)
	if err != nil {
		t.fail(err)
		return false
	}
	prefix := executionPrefix(rollout)
	it, err := t.batch.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: prefixEnd(prefix)})
	if err != nil {
		t.fail(err)
		return false
	}
	found, err := row.membersIn(it, members, t.levels().Level, want)
	if err := errors.Join(err, it.Close()); err != nil {
		t.fail(err)
		return false
	}
	return named.AndCardinality(found) == named.GetCardinality()
}
