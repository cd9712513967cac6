package members

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/trust/pki"
)

// confirmEvery is how long confirmations are collected before one entry replicates them,
// and maxConfirm how many an entry can have.
const (
	confirmEvery = 500 * time.Millisecond
	maxConfirm   = 1000
)

// TellTrust compares what an agent believes with what it should, and renews its
// certificate where it asks for that. The caller has proved its key, with a certificate of this pki.Issuer.
func (m *Members) TellTrust(r *http.Request, agent *api.Agent, confirmed state.Confirmation, issuer string, req *api.PollRequest, resp *api.PollResponse) error {
	cluster, err := m.replica.Founded()
	if err != nil {
		return err
	}
	if agent.Machine != "" && req.Trust.Machine != agent.Machine {
		m.audit.Event(r, "agent "+agent.ID, "machine refused", agent.ID, "the disk of an agent runs on another machine")
		return api.Errorf(api.CodeDenied, "agent %s was enrolled on another machine", agent.ID).
			WithHint("enrol this machine with a token and a data directory of its own")
	}
	news := api.TrustNews{}
	if req.Trust.Authorities != cluster.CAVersion {
		news.AuthoritiesVersion, news.Authorities = cluster.CAVersion, cluster.Authorities
	}
	if req.Trust.Revoked != m.replica.State().RevocationVersion() {
		news.RevokedVersion, news.Revoked = m.replica.State().Revocations()
	}
	region := agent.Region
	if req.Trust.Region == "" { // an agent that names none refuses a certificate for another region
		region = cmp.Or(agent.EnrolledRegion, agent.Region)
	} else if req.Trust.Region != region {
		news.Region = region
	}
	if len(req.Trust.CSR) > 0 {
		keyID, err := pki.CSRKeyID(req.Trust.CSR)
		if err != nil {
			return err
		}
		if keyID != agent.KeyID {
			return api.Errorf(api.CodeDenied, "the certificate request is for another key")
		}
		if news.Certificate, _, err = m.Certify(req.Trust.CSR, pki.RoleAgent, agent.ID, region); err != nil {
			return err
		}
		telemetry.For(r.Context(), m.log).Debug("certificate renewed", telemetry.KeyAgent, agent.ID)
	}
	if news.AuthoritiesVersion != 0 || news.RevokedVersion != 0 || news.Certificate != nil || news.Region != "" {
		resp.Trust = &news
	}
	if req.Trust.Authorities == cluster.CAVersion { // anything else confirms nothing, and would fill the log
		m.confirm(confirmed, state.Confirmation{ID: agent.ID, Version: cluster.CAVersion, Issuer: issuer})
	}
	for _, i := range req.Incidents {
		m.audit.Event(r, "agent "+agent.ID, "refused: "+i.Class, i.Command, i.Detail+" (from "+i.Node+")")
	}
	return nil
}

// SignCommands signs the commands in a poll response, for the polling agent only.
func (m *Members) SignCommands(resp *api.PollResponse) error {
	for i := range resp.Commands {
		order, err := m.creds.SignCommand(resp.Commands[i], time.Now())
		if err != nil {
			return err
		}
		resp.Commands[i].Order = order
	}
	return nil
}

// RenewExpired signs a new certificate for an enrolled agent whose old one has expired,
// because the machine was off. The caller needs no certificate: only the owner of the
// key can use the new one.
func (m *Members) RenewExpired(r *http.Request, req api.RenewRequest) (any, error) {
	keyID, err := pki.CSRKeyID(req.CSR)
	if err != nil {
		return nil, err
	}
	agent, ok := m.replica.State().Agent(req.AgentID)
	if !ok || agent.KeyID != keyID || !agent.RevokedAt.IsZero() || m.replica.State().Revoked(keyID) {
		return nil, api.Errorf(api.CodeDenied, "no agent is enrolled with this id and key").WithHint("enrol with an enrolment token")
	}
	if err := m.spend("agent " + agent.ID); err != nil {
		return nil, err
	}
	region := agent.Region
	if !req.Moves {
		region = cmp.Or(agent.EnrolledRegion, agent.Region)
	}
	cert, cluster, err := m.Certify(req.CSR, pki.RoleAgent, agent.ID, region)
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), m.log).Info("expired certificate renewed", telemetry.KeyAgent, agent.ID)
	return api.RenewResponse{Certificate: cert, Authorities: cluster.Authorities}, nil
}

// confirmations contains what members have confirmed and is not replicated yet.
type confirmations struct {
	added backoff.Signal

	mu      sync.Mutex
	waiting map[string]state.Confirmation
}

// confirm queues a confirmation, unless the replicated state has it.
func (m *Members) confirm(have, c state.Confirmation) {
	if have.Version == c.Version && have.Issuer == c.Issuer {
		return
	}
	m.confirmed.mu.Lock()
	defer m.confirmed.mu.Unlock()
	if m.confirmed.waiting == nil {
		m.confirmed.waiting = map[string]state.Confirmation{}
	}
	m.confirmed.waiting[c.ID] = c
	m.confirmed.added.Notify()
}

// ProposeConfirmations replicates confirmations in batches, until ctx ends. A lost one is
// repeated with the member's next poll.
func (m *Members) ProposeConfirmations(ctx context.Context) error {
	for round := range backoff.Rounds(ctx, m.replica.Pause(confirmEvery), &m.confirmed.added) {
		entry := m.confirmed.take()
		if len(entry.Members) == 0 {
			continue
		}
		round.Again() // more may wait
		if _, err := m.replica.Propose(ctx, state.TypeConfirmTrust, entry); err != nil && ctx.Err() == nil {
			m.log.Debug("confirmations not replicated", telemetry.KeyError, err)
		}
	}
	return nil
}

func (c *confirmations) take() (entry state.ConfirmTrust) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, m := range c.waiting {
		if len(entry.Members) == maxConfirm {
			break
		}
		entry.Members = append(entry.Members, m)
		delete(c.waiting, id)
	}
	return entry
}
