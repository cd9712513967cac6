package state

import "redflag/api"

// A machine takes the place of another one only with a token that an admin has created for that place. It gets
// the ID, and with it the settings, the assignments and the history. It also gets the labels.

// checkReplaceable refuses a token for a replacement that no machine could use.
func (t *tx) checkReplaceable(token *api.Token) *api.Error {
	if token.Replaces == "" {
		return nil
	}
	var old agentRow
	if !t.get(idKey(keyAgent, token.Replaces), &old) {
		return api.Errorf(api.CodeNotFound, "agent %q is not known", token.Replaces).WithHint("redflag agents lists the machines")
	}
	if token.Region != "" && token.Region != old.Agent.Region {
		return api.Errorf(api.CodeConflict, "agent %s is in region %s", token.Replaces, old.Agent.Region).
			WithHint("leave out --region; you can move the new machine later with redflag agents move")
	}
	return nil
}

// replace revokes the agent that the token replaces, and enrols the new machine in its place.
func (e EnrolAgent) replace(t *tx, stored *tokenRow, labels map[string]string) *api.Error {
	token := &stored.Token
	var row agentRow
	if !t.get(idKey(keyAgent, token.Replaces), &row) {
		return api.Errorf(api.CodeNotFound, "agent %q is not known", token.Replaces)
	}
	if row.Agent.EnrolledAt.After(token.CreatedAt) {
		return api.Errorf(api.CodeDenied, "another machine has enrolled as %s since token %s was created", token.Replaces, token.ID).
			WithHint("to replace that one too: redflag token create --replaces %s", token.Replaces)
	}
	if stored.Scope != nil { // labels and freezes may have changed since the token was created
		b := border{t.machine.index, t.get, stored.Scope, t.now}
		if err := b.replace(token.Replaces, labels); err != nil {
			return err
		}
	}
	if err := checkLabels(labels); err != nil {
		return refusal(err)
	}
	if err := t.spendUse(api.TokenAgent, e.TokenID, e.TokenSecretHash); err != nil {
		return err
	}
	t.revokeAgent(&row, t.now.Add(maxCertificateLife))
	t.withdrawAgent(row.Ordinal)
	t.setLabels(&row, labels)
	t.replaceAgent(&row, &e.Agent)
	return nil
}
