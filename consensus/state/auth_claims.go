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

// claims lists the entry types that a node may propose without an operator's request. All other types must be wrapped
// in a Signed entry. A compromised node can propose any of these, so each is limited in what it can change.
var claims = map[EntryType]claim{
	TypeLease:           {},
	TypeReports:         {},
	TypeAnnounceChange:  {},
	TypeEndSoak:         {},
	TypeReplaceCommand:  {}, // needs a newer rollout that an operator has created
	TypeBatch:           {}, // contains only the five types above
	TypeConfirmTrust:    {},
	TypeFollowUp:        {}, // installs what an operator has assigned
	TypeMakeWay:         {}, // only changes the order of machines next to a broken one
	TypeNoteRepair:      {}, // only frees a turn that the built-in limits have given
	TypeDescribeSet:     {}, // must match the hash that an operator has signed
	TypeNoteLate:        {}, // only delays a late machine once, by a few hours
	TypeNoteNotifier:    {}, // only opens or postpones an event, or holds back the mail of a standby notifier
	TypeRecoverOperator: {}, // must be signed with the root keys
	TypeEnrolAgent:      {}, // needs a valid enrolment token
	TypePutNode: {from: func(e body, node string) bool { // needs a valid enrolment token, unless a node changes its own row
		return e.(PutNode).TokenID != "" || e.(PutNode).Node.ID == node
	}},
	TypeAnnounce: {from: func(e body, node string) bool { return e.(Announce).NodeID == node }},
	TypeAudit:    {from: func(e body, node string) bool { return e.(Audit).authorNode() == node }},

	TypeSignIn:      {from: func(e body, node string) bool { return e.(SignIn).Node == node }}, // needs a valid ID token
	TypeWitnessKeys: {from: func(e body, node string) bool { return e.(WitnessKeys).NodeID == node }},

	TypeRecordBackup: {from: func(e body, node string) bool { return e.(RecordBackup).NodeID == node }},

	// Only the leader proposes the following types. It does not accept them from other nodes.
	TypeInitCluster:        {leader: true},
	TypeTick:               {leader: true},
	TypeRecordEvent:        {leader: true},
	TypeSetOffline:         {leader: true},
	TypeSetSilent:          {leader: true},
	TypeAssignCoordinators: {leader: true},
	TypeRemoveNode: {leader: true, allows: func(t *tx, e body) bool { // automatic removal of a dead node
		return !e.(RemoveNode).Stolen && t.machine.index.clusterSettings().Duration(api.SettingRemoveDeadAfter) > 0
	}},
	TypeChangeCA: {leader: true, allows: func(t *tx, e body) bool { return t.isNextCAStage(e.(ChangeCA)) }},
	TypePutTrust: {leader: true, allows: func(_ *tx, e body) bool { // may only renew the metadata that nodes sign
		m := e.(PutTrust)
		return m.Root == nil && m.Targets == nil && len(m.Roles) == 0 && m.OnlineKey == nil
	}},
	TypeCreateRollout: {leader: true, allows: func(t *tx, e body) bool { return t.isNextPoolTaskAttempt(e.(CreateRollout)) }},
	TypeCancelRollout: {leader: true, allows: func(t *tx, e body) bool { return t.isPoolTaskReassigned(e.(CancelRollout).ID) }},
}

// claim is the rule for an entry type that a node may propose without an operator's request.
type claim struct {
	leader bool                           // only the leader may propose the entry
	from   func(e body, node string) bool // reports whether this node may propose the entry; nil allows all nodes
	allows func(t *tx, e body) bool       // an extra check of the entry's content; nil for none
}

// errNeedsOperator returns the error for an entry type that needs an operator's signed request.
func errNeedsOperator(typ EntryType) *api.Error {
	return api.Errorf(api.CodeDenied, "a change of type %d needs the signed request of an operator", typ).
		WithHint("send the request again; if its route is new, add it to the requests of consensus/state")
}

// checkUnsignedEntry refuses an entry that needs an operator's signature and has none.
func (t *tx) checkUnsignedEntry(e body) *api.Error {
	typ := e.entryType()
	c, ok := claims[typ]
	alwaysAllowed := t.machine.amends || typ == TypeSigned || (ok && c.allows == nil)
	if alwaysAllowed || !t.requiresSignatures() {
		return nil
	}
	if ok && c.allows(t, e) {
		return nil
	}
	return errNeedsOperator(typ)
}

// requiresSignatures reports whether changes need an operator's signature. Signatures become required once every
// operator who can make changes has a key. The function then stores that fact, so that the requirement never ends.
func (t *tx) requiresSignatures() bool {
	if t.machine.index.identity == nil {
		return false
	}
	var only bool
	if t.get(keySignedOnly, &only) {
		return only
	}
	for _, op := range t.allOperators() {
		if op.lacksKey(t.now) {
			return false
		}
	}
	t.put(keySignedOnly, true)
	return true
}

// RequiresSignatures reports whether changes need an operator's signature at the time now. If not, lacking lists the
// operators who must get a key first.
func (m *Machine) RequiresSignatures(now time.Time) (only bool, lacking []string) {
	if _, founded := m.Cluster(); !founded {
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

// CheckForwarded refuses an entry that the forwarding node is not allowed to propose. The leader calls it to keep
// such entries out of the log.
func (m *Machine) CheckForwarded(from string, entry []byte, now time.Time) *api.Error {
	typ := TypeOfEntry(entry)
	c, ok := claims[typ]
	if ok && !c.leader && c.from == nil { // fast path for frequent entry types that any node may propose
		return nil
	}
	if only, _ := m.RequiresSignatures(now); !only {
		return nil
	}
	_, e, err := decodeEntry(entry)
	if err != nil {
		return nil //nolint:nilerr // the leader refuses entries that it cannot decode
	}
	if s, isSigned := e.(signed); isSigned {
		if s.Node != from {
			return errNotFromNode(from)
		}
		cluster, _ := m.Cluster()
		op, _ := m.Operator(s.Request.Operator)
		return checkRequestAndBody(&s.Request, cluster.ID, &op, now)
	}
	switch {
	case !ok || c.leader:
		return errNeedsOperator(typ)
	case !c.from(e, from):
		return errNotFromNode(from)
	}
	return nil
}

func errNotFromNode(node string) *api.Error {
	return api.Errorf(api.CodeDenied, "node %s may not propose this for another node", node)
}

// isNextCAStage reports whether e is the next stage of the CA rotation that an operator started.
func (t *tx) isNextCAStage(e ChangeCA) bool {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return false
	}
	have := parseCertificates(c.Authorities)
	got := parseCertificates(e.Authorities)
	if len(have) < 2 || len(e.SealedNext) > 0 {
		return false
	}
	if e.Stage == api.CAReissue {
		return slices.EqualFunc(got, [][]byte{have[1], have[0]}, bytes.Equal) && bytes.Equal(e.SealedKey, c.SealedNextCAKey)
	}
	return e.Stage == api.CASteady && slices.EqualFunc(got, have[:1], bytes.Equal) && bytes.Equal(e.SealedKey, c.SealedCAKey)
}

// targetsOnePoolAgent reports whether a rollout is for exactly one agent, and that agent belongs to the worker pool.
func (t *tx) targetsOnePoolAgent(e CreateRollout) bool {
	terms := strings.Fields(t.machine.index.clusterSettings().Get(api.SettingPoolMembers))
	members, err := api.ParseSelector(terms...)
	if err != nil || len(e.Selector.Agents) != 1 || !sameSelector(e.Selector, api.Selector{Agents: e.Selector.Agents}) {
		return false
	}
	one := t.machine.index.selectAgents(e.Selector)
	return one.GetCardinality() == 1 && one.AndCardinality(t.machine.index.selectAgents(members)) == 1
}

// isNextPoolTaskAttempt reports whether a rollout is the next attempt at an existing task of the worker pool. Such a
// rollout must repeat the work of the previous attempt, on exactly one agent of the pool.
func (t *tx) isNextPoolTaskAttempt(e CreateRollout) bool {
	task, try, ok := api.SplitPoolRollout(e.ID)
	var last rolloutRow
	return ok && try > 1 && e.CreatedBy == "" && t.get(idKey(keyRollout, api.PoolRollout(task, try-1)), &last) && t.targetsOnePoolAgent(e) &&
		e.Kind == last.Kind && e.Artifact == last.Artifact && e.Version == last.Version && e.RollbackOf == "" && e.RetryOf == "" &&
		e.Reason == "" && hasOnlyDefaults(e.plan())
}

// hasOnlyDefaults reports whether a plan sets nothing but the fields for which a node may choose defaults.
func hasOnlyDefaults(plan api.Plan) bool {
	return equalEncoded(plan, api.Plan{Retries: plan.Retries, Timeout: plan.Timeout, Expiry: plan.Expiry})
}

// isPoolTaskReassigned reports whether a rollout is an attempt at a task of the worker pool, and a later attempt
// exists.
func (t *tx) isPoolTaskReassigned(rollout string) bool {
	task, try, ok := api.SplitPoolRollout(rollout)
	return ok && t.get(idKey(keyRollout, api.PoolRollout(task, try+1)), &rolloutRow{})
}

// allCommandsInState reports whether want returns true for the state of each given agent's command in a rollout.
// agents is an encoded bitmap.
func (t *tx) allCommandsInState(rollout string, agents []byte, want func(api.State) bool) bool {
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
	found, err := row.membersIn(it, members, want)
	if err := errors.Join(err, it.Close()); err != nil {
		t.fail(err)
		return false
	}
	return named.AndCardinality(found) == named.GetCardinality()
}
