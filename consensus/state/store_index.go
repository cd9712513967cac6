package state

import (
	"fmt"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// index is data in memory that is derived from the rows: the agents by ordinal, and
// the rollouts that are not finished. It makes a rollout to 100,000 agents a few
// bitmap operations, and the poll of an agent without commands needs no access to
// the store.
type index struct {
	ordinals map[string]uint32
	agents   []member    // by ordinal
	rows     []*agentRow // by ordinal; replaced, never changed
	interned map[string]string
	all      *roaring.Bitmap
	byRegion map[string]*roaring.Bitmap
	byLabel  map[string]*roaring.Bitmap // "key=value"

	settings    *settingsIndex
	identity    *Cluster            // nil before the cluster exists; replaced, never changed
	trust       map[string]int64    // version of each signing role's metadata; replaced, never changed
	revocations uint64              // version of the revocation list
	revoked     map[string]struct{} // key ids; read at every TLS handshake

	coordinators map[string]api.Coordinator // by region
	assignments  []*assignment              // by artifact, the newest first
	down         *brokenIndex
	shared       *sharedIndex

	exclusions exclusionsRow // replaced, never changed

	sets     map[string]*patchSet    // the patch sets whose contents are known, by name
	blocks   []*block                // the oldest first
	systems  map[uint32]*systemFacts // of each agent's last scan
	bySystem map[*systemFacts]*roaring.Bitmap
	updates  map[uint32]listedUpdates // of the agents that have had a successful scan

	active []*activeRollout // in order of creation
	byID   map[string]*activeRollout
}

// clusterSettings returns the cluster-wide settings, without the overrides for regions, labels, agents or nodes.
func (x *index) clusterSettings() api.Settings {
	return api.Settings{Values: x.settings.rows[string(api.LayerCluster)].row.Values}
}

// member is the part of an agent that all of its commands contain.
type member struct{ id, region string }

// activeRollout is a rollout with unfinished commands.
type activeRollout struct {
	row     rolloutRow
	state   api.RolloutState
	reason  string
	wave    int
	waves   []int           // agents released in total once each wave is open
	pending *roaring.Bitmap // released but never leased
	waiting *roaring.Bitmap // in a wave that is not open yet
	retries *roaring.Bitmap // failed and waiting for their retry
	open    *roaring.Bitmap // leased or running
	running *roaring.Bitmap // open, and the agent has confirmed that it has them
	cancels *roaring.Bitmap // open, and an operator wants to cancel them
	refused *roaring.Bitmap // open, and the agent has refused to cancel them
	offline *roaring.Bitmap // unfinished, and the agent was offline when the leader last looked
	// current has the members of the open wave, including the offline ones. It is nil in the last wave, and may be
	// nil in a migrated rollout.
	current *roaring.Bitmap
	// early, displaced and standIns mirror Early, Yielded and StandIns of progressRow.
	early     []uint32
	displaced *roaring.Bitmap
	standIns  []uint32
	watched
}

func newActive(row *rolloutRow) *activeRollout {
	return &activeRollout{
		row: *row, pending: roaring.New(), waiting: roaring.New(), retries: roaring.New(),
		open: roaring.New(), running: roaring.New(), cancels: roaring.New(), refused: roaring.New(), offline: roaring.New(),
		displaced: roaring.New(), watched: newWatched(),
	}
}

// unfinishedSet returns the rollout's agents whose wave has opened and whose command has not finished.
func (a *activeRollout) unfinishedSet() *roaring.Bitmap {
	return roaring.FastOr(a.pending, a.retries, a.open)
}

// hasNoWorkingAgents reports whether all agents of the opened waves have finished, apart from those that are offline,
// lost or moved to a later wave. It must be fast, because it runs for every report of an agent.
func (a *activeRollout) hasNoWorkingAgents() bool {
	if a.offline.IsEmpty() && a.lost.IsEmpty() && a.displaced.IsEmpty() {
		return a.pending.IsEmpty() && a.open.IsEmpty() && a.retries.IsEmpty()
	}
	return a.workingAgents().IsEmpty()
}

// workingAgents returns the agents of the opened waves that have not finished, apart from those that are offline,
// lost or moved to a later wave.
func (a *activeRollout) workingAgents() *roaring.Bitmap {
	return roaring.AndNot(a.unfinishedSet(), roaring.FastOr(a.offline, a.lost, a.displaced))
}

// countOffline returns the number of offline agents whose wave has opened and whose command has not finished.
func (a *activeRollout) countOffline() int {
	if a.offline.IsEmpty() {
		return 0
	}
	return int(a.offline.AndCardinality(a.unfinishedSet()))
}

// cancelRequested reports whether the agent should be asked to cancel its command.
func (a *activeRollout) cancelRequested(ordinal uint32) bool {
	return a.open.Contains(ordinal) && !a.refused.Contains(ordinal) &&
		(!a.row.CancelledAt.IsZero() || a.cancels.Contains(ordinal))
}

// clearWaiting forgets all of the rollout's agents that wait for their wave, for their command or for a retry.
func (a *activeRollout) clearWaiting() {
	a.pending = roaring.New()
	a.waiting = roaring.New()
	a.retries = roaring.New()
}

// updateMember moves an agent of the rollout into the sets that match x, the stored state of the agent's command.
func (a *activeRollout) updateMember(ordinal uint32, x *executionRow) {
	for _, set := range []*roaring.Bitmap{a.pending, a.waiting, a.retries, a.open, a.cancels, a.refused} {
		set.Remove(ordinal)
	}
	setMembership(a.running, ordinal, x.State == api.StateRunning)
	a.updateWatchedSets(ordinal, x)
	switch {
	case x.State == api.StatePending:
		if a.row.closedAt().IsZero() {
			a.retries.Add(ordinal)
		}
	case !x.State.Terminal():
		a.open.Add(ordinal)
		if !x.CancelAt.IsZero() {
			a.cancels.Add(ordinal)
		}
		if x.CancelRefused != "" {
			a.refused.Add(ordinal)
		}
	}
}

func newIndex() *index {
	return &index{
		ordinals:     map[string]uint32{},
		interned:     map[string]string{},
		trust:        map[string]int64{},
		revoked:      map[string]struct{}{},
		coordinators: map[string]api.Coordinator{},
		settings:     newSettingsIndex(),
		down:         newBrokenIndex(),
		shared:       newSharedIndex(),
		sets:         map[string]*patchSet{},
		systems:      map[uint32]*systemFacts{},
		updates:      map[uint32]listedUpdates{},
		bySystem:     map[*systemFacts]*roaring.Bitmap{},
		all:          roaring.New(),
		byRegion:     map[string]*roaring.Bitmap{},
		byLabel:      map[string]*roaring.Bitmap{},
		byID:         map[string]*activeRollout{},
	}
}

// loadIndex builds the index from the rows.
func loadIndex(r pebble.Reader) (*index, error) {
	x := newIndex()
	from, to := kindSpan(keyAgent)
	err := scanRows(r, from, to, func(_, value []byte) (bool, error) {
		var row agentRow
		err := unmarshal(value, &row)
		if err == nil {
			x.addAgent(&row.Agent, row.Ordinal)
			x.cacheRow(row)
			if !row.Agent.RevokedAt.IsZero() {
				x.removeAgent(&row.Agent, row.Ordinal)
			}
		}
		return true, err
	})
	if err != nil {
		return nil, err
	}
	if err := x.settings.load(r); err != nil {
		return nil, err
	}
	var c Cluster
	if found, err := getRow(r, keyCluster, &c); err != nil {
		return nil, err
	} else if found {
		x.identity = &c
	}
	if _, err := getRow(r, keyTrust, &x.trust); err != nil {
		return nil, err
	}
	if _, err := getRow(r, keyRevocations, &x.revocations); err != nil {
		return nil, err
	}
	from, to = kindSpan(keyRevoked)
	err = scanRows(r, from, to, func(key, _ []byte) (bool, error) {
		x.revoked[string(key[1:])] = struct{}{}
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	from, to = kindSpan(keyCoordinator)
	err = scanRows(r, from, to, func(_, value []byte) (bool, error) {
		var c api.Coordinator
		err := unmarshal(value, &c)
		x.coordinators[c.Region] = c
		return true, err
	})
	if err != nil {
		return nil, err
	}
	if err := x.loadAssignments(r); err != nil {
		return nil, err
	}
	if err := x.down.load(r); err != nil {
		return nil, err
	}
	if err := x.shared.load(r); err != nil {
		return nil, err
	}
	if err := x.loadPatches(r); err != nil {
		return nil, err
	}
	from, to = kindSpan(keyOrder)
	err = scanRows(r, from, to, func(_, value []byte) (bool, error) {
		return true, x.loadRollout(r, string(value))
	})
	return x, err
}

func (x *index) addAgent(a *api.Agent, ordinal uint32) {
	for uint32(len(x.agents)) <= ordinal {
		x.agents = append(x.agents, member{})
		x.rows = append(x.rows, nil)
	}
	if x.agents[ordinal].id == "" { // write only once, because a rolloutView may be reading this element
		x.agents[ordinal] = member{a.ID, x.intern(a.Region)}
	}
	x.ordinals[a.ID] = ordinal
	x.all.Add(ordinal)
	addToNamedSet(x.byRegion, a.Region, ordinal)
	for k, v := range a.Labels {
		addToNamedSet(x.byLabel, k+"="+v, ordinal)
	}
}

// cacheRow caches an agent's row in memory, because each poll reads it several times.
func (x *index) cacheRow(row agentRow) {
	row.Agent.ID = x.agents[row.Ordinal].id
	row.Agent.Region = x.agents[row.Ordinal].region
	row.TokenID = x.intern(row.TokenID)
	row.Issuer = x.intern(row.Issuer)
	if len(row.Agent.Labels) == 0 {
		row.Agent.Labels = nil
	}
	x.rows[row.Ordinal] = &row
}

// intern returns a shared copy of a text that many rows contain.
func (x *index) intern(s string) string {
	if have, ok := x.interned[s]; ok {
		return have
	}
	x.interned[s] = s
	return s
}

// removeAgent hides an agent from selectors. The agent keeps its number in bitmaps (its ordinal) and its commands.
func (x *index) removeAgent(a *api.Agent, ordinal uint32) {
	x.all.Remove(ordinal)
	if set := x.byRegion[a.Region]; set != nil {
		set.Remove(ordinal)
	}
	for k, v := range a.Labels {
		if set := x.byLabel[k+"="+v]; set != nil {
			set.Remove(ordinal)
		}
	}
}

func addToNamedSet[K comparable](sets map[K]*roaring.Bitmap, name K, ordinal uint32) {
	if sets[name] == nil {
		sets[name] = roaring.New()
	}
	sets[name].Add(ordinal)
}

// selectAgents returns the ordinals of the agents that s matches, with the same result
// as s.Matches. Revoked agents are not included.
func (x *index) selectAgents(s api.Selector) *roaring.Bitmap {
	if s.IsEmpty() {
		return roaring.New()
	}
	out := x.all.Clone()
	if len(s.Regions) > 0 {
		regions := roaring.New()
		for _, name := range s.Regions {
			if set := x.byRegion[name]; set != nil {
				regions.Or(set)
			}
		}
		out.And(regions)
	}
	if len(s.Agents) > 0 {
		named := roaring.New()
		for _, id := range s.Agents {
			if ordinal, ok := x.ordinals[id]; ok {
				named.Add(ordinal)
			}
		}
		out.And(named)
	}
	for k, alternatives := range s.Labels {
		with := roaring.New()
		for v := range strings.SplitSeq(alternatives, ",") {
			if set := x.byLabel[k+"="+v]; set != nil {
				with.Or(set)
			}
		}
		out.And(with)
	}
	return out
}

func (x *index) addRollout(r *activeRollout) {
	x.active = append(x.active, r)
	x.byID[r.row.ID] = r
}

// removeRollout removes a finished rollout from the index.
func (x *index) removeRollout(id string) {
	if x.byID[id] == nil {
		return
	}
	delete(x.byID, id)
	kept := make([]*activeRollout, 0, len(x.active))
	for _, r := range x.active {
		if r.row.ID != id {
			kept = append(kept, r)
		}
	}
	x.active = kept
}

// loadRollout adds a rollout to the index unless it is finished.
func (x *index) loadRollout(r pebble.Reader, id string) error {
	var p progressRow
	var row rolloutRow
	if _, err := getRow(r, idKey(keyProgress, id), &p); err != nil {
		return err
	}
	if _, err := getRow(r, idKey(keyRollout, id), &row); err != nil {
		return err
	}
	if isRolloutFinished(&row, &p) {
		return nil
	}
	a := newActive(&row)
	a.state = p.State
	a.reason = p.reason()
	a.wave = p.Wave
	a.waves = waveTotals(&row)
	a.early = p.Early
	a.displaced.AddMany(p.Yielded)
	a.standIns = p.StandIns
	err := a.loadMembers(r)
	if err == nil {
		a.offline, err = getBitmap(r, idKey(keyOffline, id))
	}
	if err == nil {
		err = viewRow(r, idKey(keyWave, id), func(b []byte) (err error) {
			a.current, err = decodeBitmap(b)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("load rollout %s: %w", id, err)
	}
	prefix := executionPrefix(id)
	err = scanRows(r, prefix, prefixEnd(prefix), func(key, value []byte) (bool, error) {
		var row executionRow
		if err := unmarshal(value, &row); err != nil {
			return false, err
		}
		a.updateMember(ordinalOf(key), &row)
		return true, nil
	})
	if err != nil {
		return fmt.Errorf("load rollout %s: %w", id, err)
	}
	x.addRollout(a)
	return nil
}

// loadMembers reads the rollout's agents from the store. Agents whose wave has opened go into a.pending, and the
// others into a.waiting.
func (a *activeRollout) loadMembers(r pebble.Reader) error {
	if !a.row.closedAt().IsZero() {
		return nil // a cancelled or expired rollout has no waiting commands
	}
	members, err := getMembers(r, a.row.ID)
	if err != nil {
		return err
	}
	if a.wave >= len(a.waves) {
		a.pending = members
		return nil
	}
	if a.pending, err = getBitmap(r, idKey(keyReleased, a.row.ID)); err != nil {
		return err
	}
	members.AndNot(a.pending)
	a.waiting = members
	return nil
}
