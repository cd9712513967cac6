package members

import (
	"context"
	"net/http"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/identity"
	"redflag/node/nodes"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// takeWithin is the time in which the other nodes must get the next sealing key.
const takeWithin = 15 * time.Second

// giveWithin is the part of that time in which a node must answer the request for the key. It
// includes a new connection, on a busy or distant node too.
const giveWithin = takeWithin / 3

const pathSealingKey = "/v1/mesh/sealing-key"

// RotateSealingKey replaces the key that encrypts the cluster's secrets. First every living
// node gets the new key, so that no single failure can lose it; then one log entry replaces
// all sealed secrets. A node that is off gets the key when it returns.
func (m *Members) RotateSealingKey(r *http.Request) (any, error) {
	ctx := r.Context()
	cluster, err := m.replica.Founded()
	if err != nil {
		return nil, err
	}
	key := pki.GenerateSealingKey()
	entry, err := m.reseal(&cluster, key)
	if err != nil {
		return nil, err
	}
	if err := m.sealing.Add(key); err != nil {
		return nil, err
	}
	if err := m.spreadSealingKey(ctx, entry.ID); err != nil {
		return nil, err
	}
	if _, err := m.replica.Propose(ctx, state.TypeRotateSealingKey, entry); err != nil {
		return nil, err
	}
	telemetry.For(ctx, m.log).Info("sealing key rotated")
	return nil, nil
}

// reseal decrypts all secrets of the cluster, and encrypts them with another key.
func (m *Members) reseal(c *state.Cluster, key []byte) (state.RotateSealingKey, error) {
	entry := state.RotateSealingKey{
		Previous: c.SealingKey, ID: identity.SealingKeyID(key), CAVersion: c.CAVersion,
		OnlineKeyPublic: c.OnlineKeyPublic, NextOnlineKeyPublic: c.NextOnlineKeyPublic,
	}
	before, err := m.sealing.Sealer(c.SealingKey)
	if err != nil {
		return entry, err
	}
	after, err := pki.NewSealer(key)
	if err != nil {
		return entry, err
	}
	for _, s := range []struct {
		sealed  []byte
		purpose string
		into    *[]byte
	}{
		{c.SealedCAKey, replica.SealCA, &entry.SealedCAKey},
		{c.SealedNextCAKey, replica.SealCA, &entry.SealedNextCAKey},
		{c.SealedOnlineKey, replica.SealOnline, &entry.SealedOnlineKey},
		{c.SealedNextOnlineKey, replica.SealOnline, &entry.SealedNextOnlineKey},
	} {
		if len(s.sealed) == 0 {
			continue
		}
		plain, err := before.Open(s.sealed, s.purpose)
		if err != nil {
			return entry, err
		}
		if *s.into, err = after.Seal(plain, s.purpose); err != nil {
			return entry, err
		}
	}
	return entry, nil
}

// spreadSealingKey makes all other living nodes get a key. They request it themselves, and
// only enrolled nodes get it: whoever answers at a node's address does not.
func (m *Members) spreadSealingKey(ctx context.Context, id string) error {
	took := nodes.Ask[struct{}](ctx, m.nodes, nodes.Request{
		Path: pathSealingKey, Body: api.TakeSealingKey{ID: id, Index: m.replica.State().Applied()}, Within: takeWithin, Quiet: true,
	})
	for _, n := range m.nodes.AliveByID() {
		_, enrolled := m.replica.State().Node(n.ID)
		if enrolled && n.ID != m.replica.ID && !slices.ContainsFunc(took, func(a nodes.Answer[struct{}]) bool { return a.ID == n.ID }) {
			return api.Errorf(api.CodeUnavailable, "node %s did not get the new sealing key, so the old one stays", n.ID).
				WithHint("try again; if node %[1]s is gone, remove it first: redflag nodes remove %[1]s", n.ID)
		}
	}
	return nil
}

// TakeSealingKey gets a sealing key from the other nodes, for one of them that is about to
// use it.
func (m *Members) TakeSealingKey(r *http.Request, req api.TakeSealingKey) (any, error) {
	// Before that, a removed node could get the key here.
	if err := m.replica.Cluster.WaitApplied(r.Context(), req.Index); err != nil {
		return nil, err
	}
	return struct{}{}, m.ensureSealingKey(r.Context(), req.ID)
}

// GiveSealingKey answers another node with a sealing key, if this node has it.
func (m *Members) GiveSealingKey(r *http.Request) (any, error) {
	key, err := m.sealing.Key(r.PathValue("id"))
	if err != nil {
		return nil, api.Errorf(api.CodeNotFound, "node %s does not have this key", m.replica.ID)
	}
	return api.SealingKey{Key: key}, nil
}

// ensureSealingKey gets a key from the other nodes unless this node has it.
func (m *Members) ensureSealingKey(ctx context.Context, id string) error {
	_, err := m.sealing.Key(id)
	if err == nil {
		return nil
	}
	for _, a := range nodes.Ask[api.SealingKey](ctx, m.nodes, nodes.Request{Path: pathSealingKey + "/" + id, Within: giveWithin, Quiet: true}) {
		if identity.SealingKeyID(a.Value.Key) == id {
			return m.sealing.Add(a.Value.Key)
		}
	}
	return err
}
