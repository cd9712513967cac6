package state

import "redflag/api"

// A machine can replace an enrolled one only with a token that an admin has created for that purpose. The new machine
// gets the old one's ID, labels, settings, assigned versions and history.

// checkReplaceable checks an enrolment token that lets a new machine replace an agent. It refuses the token if that
// agent is unknown, or if the token names another region than the agent's.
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

// byEnrolment is the author of the changes that dropInheritedSettings makes.
const byEnrolment = "enrolment"

// dropInheritedSettings removes the settings of a revoked agent, when a machine takes its ID with an ordinary token. Values
// that were set after the revocation are meant for the new machine, and stay. So does a freeze, which no token may end.
func (t *tx) dropInheritedSettings(old *api.Agent) {
	layer := api.SettingsLayer{Kind: api.LayerAgent, Name: old.ID}
	var edits []settingEdit
	row := t.machine.index.settings.rows[layer.String()].row
	isInherited := func(key api.SettingKey, value string, detail settingDetail) bool {
		isFreeze := key == api.SettingFreeze && !isBlankFreeze(value) // a blank one lifts the wider freezes
		return !isFreeze && !detail.At.After(old.RevokedAt)
	}
	for key, detail := range row.Details {
		switch hidden := detail.Lasting; {
		case isInherited(key, row.Values[key], detail):
			edits = append(edits, settingEdit{key: key})
		case hidden != nil && isInherited(key, hidden.Value, hidden.Detail): // it would return after a temporary value
			edits = append(edits, settingEdit{key: key, value: row.Values[key], expires: detail.Expires})
		}
	}
	if len(edits) > 0 {
		t.editSettings(layer, edits, api.SettingsRecord{By: byEnrolment})
	}
}

// replaceEnrolled revokes the agent that the token names, and enrols the new machine under that agent's ID.
func (e EnrolAgent) replaceEnrolled(t *tx, stored *tokenRow, labels map[string]string) *api.Error {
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
		b := scopeChecker{t.machine.index, t.get, stored.Scope, t.now}
		if err := b.checkReplacement(token.Replaces, labels); err != nil {
			return err
		}
	}
	if err := checkLabels(labels); err != nil {
		return toAPIError(err)
	}
	if err := t.consumeTokenUse(api.TokenAgent, e.TokenID, e.TokenSecretHash); err != nil {
		return err
	}
	t.revokeAgent(&row, t.now.Add(maxCertificateLife))
	t.withdrawAgent(row.Ordinal)
	t.setLabels(&row, labels)
	t.replaceAgent(&row, &e.Agent)
	return nil
}
