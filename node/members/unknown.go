package members

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/nodes"
	"redflag/node/web"
	"redflag/trust/pki"
)

const (
	// maxUnknown is the number of unknown agents that a node lists. Others appear as these are admitted.
	maxUnknown = 1000
	// unknownFor is how long an unknown agent is listed after its last poll.
	unknownFor = 24 * time.Hour
)

// unknownAgents holds the machines that have polled this node in vain, by key.
type unknownAgents struct {
	mu    sync.Mutex
	byKey map[string]api.UnknownAgent
}

// NoteUnknown lists the machines whose polls h refuses because a restore has lost their enrolment.
func (m *Members) NoteUnknown(h web.Handler) web.Handler {
	return func(r *http.Request) (any, error) {
		out, err := h(r)
		if err != nil && r.TLS != nil && strings.HasSuffix(r.Pattern, "/poll") {
			m.noteUnknown(r)
		}
		return out, err
	}
}

func (m *Members) noteUnknown(r *http.Request) {
	id, err := pki.IdentityOf(*r.TLS)
	if err != nil || id.Role != pki.RoleAgent {
		return
	}
	a := api.UnknownAgent{ID: id.ID, From: r.RemoteAddr, LastPoll: time.Now().UTC()}
	a.KeyID, a.Region = pki.CertificateKeyID(r.TLS.PeerCertificates[0]), id.Region
	if m.knows(&a) || m.replica.State().LastRestore().At.IsZero() {
		return
	}
	var claims struct {
		Machine api.Machine   `json:"machine"`
		Trust   api.TrustSeen `json:"trust"`
	}
	if json.NewDecoder(r.Body).Decode(&claims) != nil || api.CheckLabels(claims.Machine.Labels) != nil {
		return
	}
	if a.Labels = claims.Machine.Labels; api.ValidID(claims.Trust.Machine) {
		a.Machine = claims.Trust.Machine
	}
	m.unknown.mu.Lock()
	defer m.unknown.mu.Unlock()
	if m.unknown.byKey == nil {
		m.unknown.byKey = map[string]api.UnknownAgent{}
	}
	if _, listed := m.unknown.byKey[a.KeyID]; listed || len(m.unknown.byKey) < maxUnknown {
		m.unknown.byKey[a.KeyID] = a
	}
}

// knows reports whether the cluster has enrolled or revoked the key of a, and sets a.Replaces.
func (m *Members) knows(a *api.UnknownAgent) bool {
	have, ok := m.replica.State().Agent(a.ID)
	a.Replaces = ok && have.RevokedAt.IsZero()
	return have.KeyID == a.KeyID || m.Revoked(a.KeyID)
}

// UnknownHere returns the machines that poll this node in vain, sorted by ID.
func (m *Members) UnknownHere() []api.UnknownAgent {
	m.unknown.mu.Lock()
	defer m.unknown.mu.Unlock()
	maps.DeleteFunc(m.unknown.byKey, func(_ string, a api.UnknownAgent) bool { return time.Since(a.LastPoll) > unknownFor || m.knows(&a) })
	return sortedUnknown(m.unknown.byKey)
}

func sortedUnknown(byKey map[string]api.UnknownAgent) []api.UnknownAgent {
	all := slices.AppendSeq([]api.UnknownAgent{}, maps.Values(byKey))
	slices.SortFunc(all, func(a, b api.UnknownAgent) int { return strings.Compare(a.ID+" "+a.KeyID, b.ID+" "+b.KeyID) })
	return all
}

func (m *Members) meshUnknown(*http.Request) (any, error) { return m.UnknownHere(), nil }

// ListUnknown returns the machines that poll any node in vain.
func (m *Members) ListUnknown(r *http.Request) (any, error) {
	all := m.UnknownHere()
	for _, answer := range nodes.Ask[[]api.UnknownAgent](r.Context(), m.nodes, nodes.Request{Path: "/v1/mesh/unknown-agents"}) {
		all = append(all, answer.Value...)
	}
	byKey := map[string]api.UnknownAgent{}
	for _, a := range all {
		if !m.knows(&a) && !a.LastPoll.Before(byKey[a.KeyID].LastPoll) {
			byKey[a.KeyID] = a
		}
	}
	return sortedUnknown(byKey), nil
}

// AdmitAgent enrols a machine that the cluster has lost in a restore.
func (m *Members) AdmitAgent(r *http.Request, req api.AdmitRequest) (any, error) {
	id := r.PathValue("id")
	if _, err := m.replica.Propose(r.Context(), state.TypeAdmitAgent, state.NewAdmission(id, req)); err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), m.log).Info("agent admitted", telemetry.KeyAgent, id)
	agent, _ := m.replica.State().Agent(id)
	return agent, nil
}
