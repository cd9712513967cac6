package state

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"redflag/api"
)

// MaxPage is the largest number of rows in a page of a listing.
const MaxPage = 1000

// clampPageSize returns limit if it is between 1 and MaxPage, otherwise MaxPage.
func clampPageSize(limit int) int {
	if limit < 1 || limit > MaxPage {
		return MaxPage
	}
	return limit
}

// read decodes a row into v. If the disk fails, it returns false and Err returns
// the error.
func (m *Machine) read(key []byte, v any) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.readLocked(key, v)
}

func (m *Machine) readLocked(key []byte, v any) bool {
	if m.closed {
		return false
	}
	found, err := getRow(m.db, key, v)
	m.fail(err)
	return found && err == nil
}

// readAll returns all rows of a kind, sorted by key.
func readAll[T any](m *Machine, kind byte) []T {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return readAllLocked[T](m, kind)
}

func readAllLocked[T any](m *Machine, kind byte) []T {
	if m.closed {
		return nil
	}
	var out []T
	from, to := kindSpan(kind)
	m.fail(scanRows(m.db, from, to, func(_, value []byte) (bool, error) {
		var v T
		err := unmarshal(value, &v)
		out = append(out, v)
		return true, err
	}))
	return out
}

// readAfter returns up to limit rows of a kind after a key.
func readAfter[T any](m *Machine, kind byte, after []byte, limit int) []T {
	limit = clampPageSize(limit)
	_, to := kindSpan(kind)
	it, err := m.rows(append(slices.Clone(after), 0), to)
	if err != nil {
		return nil
	}
	var out []T
	for ok := it.First(); ok && len(out) < limit; ok = it.Next() {
		var v T
		if err := unmarshal(it.Value(), &v); err != nil {
			m.fail(err)
			break
		}
		out = append(out, v)
	}
	m.fail(it.Close())
	return out
}

// rows iterates over the rows as they were at one moment, while entries are applied
// or the whole state is replaced. Machine.Close waits until it is closed.
type rows struct {
	*pebble.Iterator
	readers *sync.WaitGroup
}

// Close ends the iteration.
func (r *rows) Close() error {
	defer r.readers.Done()
	return r.Iterator.Close()
}

// rowsLocked returns an iterator over the current rows with keys in [from, to). The caller must hold m.mu.
func (m *Machine) rowsLocked(from, to []byte) (*rows, error) {
	if m.closed {
		return nil, ErrClosed
	}
	it, err := m.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		m.fail(err)
		return nil, fmt.Errorf("read rows: %w", err)
	}
	m.readers.Add(1)
	return &rows{Iterator: it, readers: &m.readers}, nil
}

func (m *Machine) rows(from, to []byte) (*rows, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rowsLocked(from, to)
}

// Cluster returns the identity and the keys of the cluster, if it exists. The
// caller must not change the slices.
func (m *Machine) Cluster() (Cluster, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed || m.index.identity == nil {
		return Cluster{}, false
	}
	return *m.index.identity, true
}

// Nodes returns the enrolled nodes, sorted by id.
func (m *Machine) Nodes() []api.Node { return slices.Clone(m.sharedNodes()) }

// sharedNodes returns the cached list of enrolled nodes. The caller must not change it.
func (m *Machine) sharedNodes() []api.Node {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if known := m.nodes.Load(); known != nil {
		return *known
	}
	all := readAllLocked[api.Node](m, keyNode)
	m.nodes.Store(&all)
	return all
}

// Node returns an enrolled node.
func (m *Machine) Node(id string) (api.Node, bool) {
	all := m.sharedNodes()
	for i := range all {
		if all[i].ID == id {
			return all[i], true
		}
	}
	return api.Node{}, false
}

// Tokens returns the enrolment tokens, sorted by id.
func (m *Machine) Tokens() []api.Token {
	rows := readAll[tokenRow](m, keyToken)
	out := make([]api.Token, len(rows))
	for i, r := range rows {
		out[i] = r.Token
	}
	return out
}

// TokensAfter returns up to limit enrolment tokens after an id.
func (m *Machine) TokensAfter(id string, limit int) []api.Token {
	rows := readAfter[tokenRow](m, keyToken, idKey(keyToken, id), limit)
	out := make([]api.Token, len(rows))
	for i, r := range rows {
		out[i] = r.Token
	}
	return out
}

// Token returns an enrolment token.
func (m *Machine) Token(id string) (api.Token, bool) {
	var row tokenRow
	ok := m.read(idKey(keyToken, id), &row)
	return row.Token, ok
}

// Agent returns an enrolled agent.
func (m *Machine) Agent(id string) (api.Agent, bool) {
	a, _, ok := m.Member(id)
	return a, ok
}

// Member returns an enrolled agent, and which version of the CA bundle the agent has confirmed. It does not read the
// disk. The caller must not change the agent's labels.
func (m *Machine) Member(agentID string) (api.Agent, Confirmation, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ordinal, ok := m.index.ordinals[agentID]
	if !ok || m.closed {
		return api.Agent{}, Confirmation{}, false
	}
	row := m.index.rows[ordinal]
	return row.Agent, Confirmation{ID: agentID, Version: row.Confirmed, Issuer: row.Issuer}, true
}

// Agents returns up to limit agents for which match returns true, sorted by ID. The parameter after is the last ID of
// the previous page. A nil match selects all agents. The store gives only their order, because decoding its rows takes long.
func (m *Machine) Agents(after string, limit int, match func(*api.Agent) bool) []api.Agent {
	limit = clampPageSize(limit)
	_, to := kindSpan(keyAgent)
	it, err := m.rows(append(idKey(keyAgent, after), 0), to)
	if err != nil {
		return nil
	}
	var out []api.Agent
	var agent api.Agent
	for ok := it.First(); ok && len(out) < limit; ok = it.Next() {
		var known bool
		agent, _, known = m.Member(string(it.Key()[1:]))
		if known && (match == nil || match(&agent)) {
			out = append(out, agent)
		}
	}
	m.fail(it.Close())
	return out
}

// EachAgent calls f with every agent that is not revoked, sorted by id. f must not keep the agent.
func (m *Machine) EachAgent(f func(*api.Agent)) {
	from, to := kindSpan(keyAgent)
	it, err := m.rows(from, to)
	if err != nil {
		return
	}
	for ok := it.First(); ok; ok = it.Next() {
		agent, _, known := m.Member(string(it.Key()[1:]))
		if known && agent.RevokedAt.IsZero() {
			f(&agent)
		}
	}
	m.fail(it.Close())
}

// Artifact returns a published version of an artifact.
func (m *Machine) Artifact(name, version string) (api.Artifact, bool) {
	var a api.Artifact
	ok := m.read(artifactKey(name, version), &a)
	return a, ok
}

// Artifacts returns all published versions, sorted by name and version.
func (m *Machine) Artifacts() []api.Artifact { return readAll[api.Artifact](m, keyArtifact) }

// ArtifactsAfter returns up to limit published versions after a name and version.
// Both are empty for the first page.
func (m *Machine) ArtifactsAfter(name, version string, limit int) []api.Artifact {
	after := []byte{keyArtifact}
	if name != "" {
		after = artifactKey(name, version)
	}
	return readAfter[api.Artifact](m, keyArtifact, after, limit)
}

// TrustFile returns a file of the TUF repository, such as "3.root.json" or
// "timestamp.json".
func (m *Machine) TrustFile(name string) ([]byte, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return nil, false
	}
	var out []byte
	err := viewRow(m.db, idKey(keyTrustFile, name), func(b []byte) error {
		out = slices.Clone(b)
		return nil
	})
	m.fail(err)
	return out, out != nil
}

// TrustVersions returns the current version of each signing role's metadata (TUF), by role. It does not read the
// disk. The caller may change the map.
func (m *Machine) TrustVersions() map[string]int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.closed {
		return map[string]int64{}
	}
	return maps.Clone(m.index.trust)
}
