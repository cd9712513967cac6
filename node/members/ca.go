package members

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/telemetry"
	"redflag/node/replica"
	"redflag/trust/pki"
)

// ShowCA returns the authorities of the cluster and the progress of a rotation.
func (m *Members) ShowCA(*http.Request) (any, error) {
	cluster, err := m.replica.Founded()
	if err != nil {
		return nil, err
	}
	infos, err := pki.Bundle(cluster.Authorities)
	if err != nil {
		return nil, err
	}
	status := api.CAStatus{Stage: cluster.CAStage, Since: cluster.CASince, Bundle: cluster.Authorities}
	for _, i := range infos {
		status.Authorities = append(status.Authorities, api.CAAuthority{ID: i.ID, NotAfter: i.NotAfter})
	}
	if cluster.CAStage != api.CASteady {
		status.Waiting = m.waitingFor(cluster, infos, api.MaxCAWaiting)
	}
	return status, nil
}

// waitingFor returns up to limit members that have not confirmed the current stage.
func (m *Members) waitingFor(c state.Cluster, infos []pki.AuthorityInfo, limit int) []string {
	issuer := ""
	if c.CAStage == api.CAReissue {
		issuer = infos[0].ID
	}
	return m.replica.State().Unconfirmed(c.CAVersion, issuer, limit)
}

// RotateCA creates the next authority and adds it to the CA bundle. The leader then
// advances the rotation, stage by stage.
func (m *Members) RotateCA(r *http.Request) (any, error) {
	cluster, err := m.replica.Founded()
	if err != nil {
		return nil, err
	}
	if cluster.CAStage != api.CASteady {
		return nil, api.Errorf(api.CodeConflict, "a CA rotation is in progress, at stage %s", cluster.CAStage).WithHint("redflag ca status")
	}
	next, err := pki.NewAuthority(cluster.ID, time.Now())
	if err != nil {
		return nil, err
	}
	key, err := next.MarshalKey()
	if err != nil {
		return nil, err
	}
	sealer, err := m.sealing.Sealer(cluster.SealingKey)
	if err != nil {
		return nil, err
	}
	sealed, err := sealer.Seal(key, replica.SealCA)
	if err != nil {
		return nil, err
	}
	_, err = m.replica.Propose(r.Context(), state.TypeChangeCA, state.ChangeCA{
		Version: cluster.CAVersion, Stage: api.CASpread,
		Authorities: bytes.Join([][]byte{cluster.Authorities, next.CertificatePEM()}, nil),
		SealedKey:   cluster.SealedCAKey, SealedNext: sealed, SealingKey: cluster.SealingKey,
	})
	if err != nil {
		return nil, err
	}
	telemetry.For(r.Context(), m.log).Info("CA rotation started")
	return m.ShowCA(r)
}

// AdvanceCA lets an operator continue a rotation without members that are gone.
func (m *Members) AdvanceCA(r *http.Request, req api.CAAdvance) (any, error) {
	if err := m.nextCAStage(r.Context(), req.Force); err != nil {
		return nil, err
	}
	return m.ShowCA(r)
}

// RollCA advances a rotation once all members have confirmed a stage. The leader calls
// it regularly.
// It reports whether a rotation is in progress.
func (m *Members) RollCA(ctx context.Context) (rotating bool) {
	cluster, ok := m.replica.State().Cluster()
	if !ok || cluster.CAStage == api.CASteady {
		return false
	}
	if err := m.nextCAStage(ctx, false); err != nil && api.CodeOf(err) != api.CodeConflict && ctx.Err() == nil {
		m.log.Warn("CA rotation not advanced", telemetry.KeyError, err)
	}
	return true
}

// nextCAStage starts the next stage if every member has confirmed this one, or if force
// is set.
func (m *Members) nextCAStage(ctx context.Context, force bool) error {
	cluster, err := m.replica.Founded()
	if err != nil {
		return err
	}
	infos, err := pki.Bundle(cluster.Authorities)
	if err != nil {
		return err
	}
	if cluster.CAStage == api.CASteady || len(infos) < 2 {
		return api.Errorf(api.CodeConflict, "no CA rotation is in progress").WithHint("redflag ca rotate")
	}
	if waiting := m.waitingFor(cluster, infos, 1); len(waiting) > 0 && !force {
		return api.Errorf(api.CodeConflict, "member %s has not confirmed yet", waiting[0]).WithHint("redflag ca status")
	}
	next := state.ChangeCA{Version: cluster.CAVersion, Stage: api.CAReissue, Authorities: append(bytes.Clone(infos[1].PEM), infos[0].PEM...), SealedKey: cluster.SealedNextCAKey, SealingKey: cluster.SealingKey}
	if cluster.CAStage == api.CAReissue {
		next.Stage, next.Authorities, next.SealedKey = api.CASteady, infos[0].PEM, cluster.SealedCAKey
	}
	if _, err := m.replica.Propose(ctx, state.TypeChangeCA, next); err != nil {
		return err
	}
	telemetry.For(ctx, m.log).Info("CA rotation advanced", "stage", string(next.Stage), "forced", force)
	if !force { // an operator's request is already in the audit log
		m.audit.Self("CA rotation", "stage "+cmp.Or(string(next.Stage), "finished"))
	}
	return nil
}

// RevokeAgent revokes an agent's certificate. Nodes refuse it from the next handshake on,
// and other agents after their next poll. Its unfinished commands end.
func (m *Members) RevokeAgent(r *http.Request) (any, error) {
	id := r.PathValue("id")
	err := m.replica.Ensure(r.Context(), state.TypeRevokeAgent, state.RevokeAgent{ID: id})
	if err != nil {
		return nil, err
	}
	if err := m.replica.Ensure(r.Context(), state.TypeWithdrawAgent, state.WithdrawAgent{AgentID: id}); err != nil {
		return nil, err // the request can be repeated
	}
	telemetry.For(r.Context(), m.log).Info("agent revoked", telemetry.KeyAgent, id)
	return nil, nil
}
