package state

import "redflag/api"

// ChangeSettings sets keys of the cluster layer, all or none; an empty value
// removes a key. The version of the settings is the log index of the entry. It is
// replaced by EditSettings, but existing logs still contain it.
type ChangeSettings struct {
	Values map[api.SettingKey]string `cbor:"1,keyasint"`
	By     string                    `cbor:"2,keyasint,omitempty"`
}

func (ChangeSettings) entryType() EntryType { return TypeChangeSettings }

func (e ChangeSettings) apply(t *tx) []*api.Error {
	change := api.SettingsChange{Values: e.Values}
	if err := change.Validate(); err != nil {
		return singleResult(toAPIError(err))
	}
	var row settingsRow
	t.get(keySettings, &row)
	if row.Values == nil {
		row.Values = map[api.SettingKey]string{}
	}
	for k, v := range e.Values {
		if v == "" {
			delete(row.Values, k)
		} else {
			row.Values[k] = v
		}
	}
	for k := range e.Values {
		delete(row.Details, k)
	}
	row.Version = t.index
	row.By = e.By
	t.putLayer(api.SettingsLayer{}, row)
	return singleResult(nil)
}

// retryAfterDowngrade gives a command another try if its agent was downgraded after receiving the command. It reports
// whether it added a try. An agent of 0.3.0 or earlier cannot wait for permission to begin, and reports that the
// deadline has passed instead. AgentReports.Earlier marks the reports of such an agent.
func (t *tx) retryAfterDowngrade(agentID string, r *api.Report) bool {
	if r.State != api.StateFailed || r.Failure == nil || r.Failure.Class != api.ErrorDeadline {
		return false
	}
	c, err := t.loadCommand(agentID, r.CommandID)
	if err != nil || c.row == nil || c.active == nil || c.state().Terminal() || c.state() == api.StatePending {
		return false
	}
	if row := c.row; !row.Evidence.Announces || !c.rollout.closedAt().IsZero() || !row.CancelAt.IsZero() || !row.mayGiveBack() {
		return false
	}
	t.putExecution(c, t.nextTryRow(c, c.row, tryRow{GivenBack: true}))
	return true
}
