package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"redflag/api"
)

// Anybody who can add a signing key to an identity provider's list can sign in as anybody. So an admin signs the
// first keys, and names the nodes that track the provider's key changes: the witnesses. A key is accepted only while
// two witnesses report it. A majority of Raft voters is not used, because a compromised leader chooses the voters.

const maxProviders = 32

// getter reads a row of a transaction or of the machine, and reports whether it exists.
type getter func(key []byte, v any) bool

// Provider is an identity provider, with the signing keys that its witness nodes have reported.
type Provider struct {
	api.Provider `cbor:"1,keyasint"`
	// Index is the log index at which an admin configured the provider. Witnesses sign it too, so their statements
	// become invalid when the provider is configured again.
	Index      uint64               `cbor:"2,keyasint"`
	Statements map[string]Statement `cbor:"3,keyasint,omitempty"` // by witness
	// Extended means that the provider's rules support wildcards and merged scopes, and that unbound tokens are accepted
	// until they expire. It is false only for a migrated provider, so that an upgrade alone gives nobody more access.
	Extended bool `cbor:"10,keyasint,omitempty"`
	// TheftAt is when a node was last removed as stolen. The thief may have unbound tokens that were issued before then.
	TheftAt time.Time `cbor:"11,keyasint,omitzero"`
}

// Statement is the list of an identity provider's signing keys that a witness node last reported.
type Statement struct {
	KeyID  string          `cbor:"1,keyasint"`           // the node's key when the admin named it as a witness
	Number uint64          `cbor:"2,keyasint,omitempty"` // 0 until the witness has reported keys
	At     time.Time       `cbor:"3,keyasint,omitzero"`
	Keys   []api.IssuerKey `cbor:"4,keyasint,omitempty"`
}

// AcceptedKeys returns the identity provider's signing keys that enough witnesses have reported. Witnesses are the
// nodes that an admin has chosen to track the provider's keys. While too few witnesses have made any report,
// AcceptedKeys returns the keys that the admin configured.
func (p *Provider) AcceptedKeys() (keys []api.IssuerKey) {
	need := 2
	stated := 0
	if p.SingleWitness {
		need = 1
	}
	type material struct{ id, key string }
	witnesses := map[material]map[string]bool{}
	for _, node := range slices.Sorted(maps.Keys(p.Statements)) {
		if p.Statements[node].Number > 0 {
			stated++
		}
		for _, k := range p.Statements[node].Keys {
			m := material{k.ID, string(k.Key)}
			if witnesses[m] == nil {
				witnesses[m] = map[string]bool{}
			}
			if !witnesses[m][node] && len(witnesses[m]) == need-1 {
				keys = append(keys, k)
			}
			witnesses[m][node] = true
		}
	}
	if stated < need {
		return p.Keys
	}
	return keys
}

// acceptsSameTokensAs reports whether the provider o accepts the same ID tokens as p, and grants sessions that last
// at least as long.
func (p *Provider) acceptsSameTokensAs(o *api.Provider) bool {
	return p.Kind == o.Kind && p.Issuer == o.Issuer && p.ClientID == o.ClientID && p.ViewerClientID == o.ViewerClientID &&
		p.Session <= o.Session
}

// PutProvider creates or replaces an identity provider. It ends the sessions whose access changes as a result.
type PutProvider struct {
	Provider api.Provider `cbor:"1,keyasint"`
}

func (PutProvider) entryType() EntryType { return TypePutProvider }

func (e PutProvider) apply(t *tx) []*api.Error { return singleResult(e.put(t)) }

func (e PutProvider) put(t *tx) *api.Error {
	if err := t.refuseSession("change identity providers"); err != nil {
		return err
	}
	if err := e.Provider.Validate(); err != nil {
		return toAPIError(err)
	}
	if err := e.checkAgainstOtherProviders(allRows[Provider](t, keyProvider)); err != nil {
		return err
	}
	row := Provider{Provider: e.Provider, Index: t.index, Statements: map[string]Statement{}, Extended: true}
	if err := checkRuleWildcards(row.Rules); err != nil {
		return err
	}
	for _, id := range row.Witnesses {
		var n api.Node
		if !t.get(idKey(keyNode, id), &n) {
			return api.Errorf(api.CodeNotFound, "the witness %.128q is not a node", id).WithHint("list the nodes: redflag nodes")
		}
		row.Statements[id] = Statement{KeyID: n.KeyID}
	}
	var before Provider
	if t.get(idKey(keyProvider, row.Name), &before) {
		row.TheftAt = before.TheftAt
		t.endChangedSessions(&before, &row)
	}
	t.put(idKey(keyProvider, row.Name), row)
	return nil
}

// checkAgainstOtherProviders refuses a provider if the cluster has too many providers. It also refuses a client ID that one
// provider uses for the CLI and another provider of the same issuer uses for the read-only web pages. Otherwise a
// token for the web pages would give write access.
func (e PutProvider) checkAgainstOtherProviders(all []Provider) *api.Error {
	p := &e.Provider
	others := slices.DeleteFunc(all, func(o Provider) bool { return o.Name == p.Name })
	if len(others) >= maxProviders {
		return api.Errorf(api.CodeConflict, "the cluster has %d identity providers", maxProviders).WithHint("remove one: redflag provider list")
	}
	for _, o := range others {
		if o.Issuer == p.Issuer && (sharesClient(p, &o.Provider) || sharesClient(&o.Provider, p)) {
			return api.Errorf(api.CodeConflict, "the identity provider %s uses one of these client IDs for the other purpose", o.Name).
				WithHint("register one client for the CLI, and another for the nodes' pages")
		}
	}
	return nil
}

// sharesClient reports whether the provider cli uses the same client ID for the CLI as the provider viewers uses for
// the read-only web pages.
func sharesClient(cli, viewers *api.Provider) bool {
	return cli.ClientID != "" && cli.ClientID == viewers.ViewerClientID
}

// RemoveProvider removes a provider, and ends its sessions.
type RemoveProvider struct {
	Name string `cbor:"1,keyasint"`
}

func (RemoveProvider) entryType() EntryType { return TypeRemoveProvider }

func (e RemoveProvider) apply(t *tx) []*api.Error {
	if err := t.refuseSession("change identity providers"); err != nil {
		return singleResult(err)
	}
	if !t.get(idKey(keyProvider, e.Name), &Provider{}) {
		return singleResult(errNoProvider(e.Name))
	}
	t.endProviderSessions(e.Name)
	t.delete(idKey(keyProvider, e.Name))
	return singleResult(nil)
}

func errNoProvider(name string) *api.Error {
	return api.Errorf(api.CodeNotFound, "there is no identity provider %.128q", name).WithHint("an admin lists them with redflag provider list")
}

// WitnessKeys is a witness node's signed report of an identity provider's current signing keys.
type WitnessKeys struct {
	Provider string `cbor:"1,keyasint"`
	NodeID   string `cbor:"2,keyasint"`
	// Number rises with each statement, so that nobody can bring back an earlier one.
	Number uint64          `cbor:"3,keyasint"`
	Keys   []api.IssuerKey `cbor:"4,keyasint"`
	// PublicKey (PKIX DER) and Signature prove that the node itself has stated this; see Claim.
	PublicKey []byte `cbor:"5,keyasint"`
	Signature []byte `cbor:"6,keyasint"`
}

// Claim returns the text that a witness node signs with its own key, to report the signing keys of an identity
// provider.
func (e WitnessKeys) Claim(of *Provider) []byte {
	text := fmt.Appendf(nil, "redflag-issuer-keys/1\x00%s\x00%s\x00%s\x00%d\x00%d", e.NodeID, of.Name, of.Issuer, of.Index, e.Number)
	for _, k := range e.Keys {
		text = fmt.Appendf(text, "\x00%x\x00%x", k.ID, k.Key)
	}
	return text
}

func (WitnessKeys) entryType() EntryType { return TypeWitnessKeys }

func (e WitnessKeys) apply(t *tx) []*api.Error { return singleResult(e.storeStatement(t)) }

func (e WitnessKeys) storeStatement(t *tx) *api.Error {
	var p Provider
	if !t.get(idKey(keyProvider, e.Provider), &p) {
		return errNoProvider(e.Provider)
	}
	var n api.Node
	last, named := p.Statements[e.NodeID]
	if !named || !t.get(idKey(keyNode, e.NodeID), &n) || n.KeyID != last.KeyID || !verifyNodeSignature(last.KeyID, e.PublicKey, e.Claim(&p), e.Signature) {
		return api.Errorf(api.CodeDenied, "these keys are not stated by a witness of the identity provider %s, as it is set now", p.Name)
	}
	if e.Number <= last.Number {
		return api.Errorf(api.CodeStale, "witness %s has made a later statement", e.NodeID)
	}
	if err := api.CheckIssuerKeys(e.Keys); err != nil {
		return toAPIError(err)
	}
	p.Statements[e.NodeID] = Statement{KeyID: last.KeyID, Number: e.Number, At: t.now, Keys: e.Keys}
	t.put(idKey(keyProvider, p.Name), p)
	return t.appendAuditRecord(api.AuditRecord{Who: "node " + e.NodeID, Action: "issuer keys", Target: p.Name, Detail: truncateForAudit(strings.Join(KeyIDs(e.Keys), " ")), Node: e.NodeID})
}

// KeyIDs returns the IDs of an issuer's keys.
func KeyIDs(keys []api.IssuerKey) []string {
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = k.ID
	}
	return ids
}

// distrustNode updates the identity providers when a node is removed. If the node was stolen, it discards the
// provider keys that the node has reported, and ends the sessions that the thief could have created. If the node was
// a provider's only witness (a node that reports the provider's keys), it does both even without a theft, because a
// theft cannot be reported after the removal.
func (t *tx) distrustNode(node string, stolen bool) {
	for _, p := range allRows[Provider](t, keyProvider) {
		if stolen && p.Kind == api.ProviderUnbound {
			p.TheftAt = t.now
			t.put(idKey(keyProvider, p.Name), p)
		}
		last, named := p.Statements[node]
		alone := named && p.SingleWitness
		if alone || (named && stolen) {
			last.Keys = nil
			p.Statements[node] = last
			t.put(idKey(keyProvider, p.Name), p)
		}
		for _, s := range allRows[Operator](t, keySession) {
			atPage := p.ViewerClientID != "" && s.Role == api.OperatorViewer
			if s.Provider == p.Name && (alone || (stolen && (atPage || p.Kind == api.ProviderUnbound))) {
				t.endSession(s)
			}
		}
	}
}

// LostWitnesses returns the witnesses of an identity provider (the nodes that report its signing keys) that have left
// the cluster or have another key now.
func (m *Machine) LostWitnesses(p *Provider) []string {
	return slices.DeleteFunc(slices.Clone(p.Witnesses), func(id string) bool {
		n, ok := m.Node(id)
		return ok && n.KeyID == p.Statements[id].KeyID
	})
}

// Providers returns all providers, sorted by name.
func (m *Machine) Providers() []Provider { return readAll[Provider](m, keyProvider) }

// Provider returns a provider.
func (m *Machine) Provider(name string) (p Provider, ok bool) {
	ok = m.read(idKey(keyProvider, name), &p)
	return p, ok
}
