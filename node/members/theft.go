package members

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
)

// maxTheftChanges is the largest number of changes that are listed after a theft. Revoking
// some shortens the list.
const maxTheftChanges = 200

// ShowTheft answers what is left to do after a node was stolen.
func (m *Members) ShowTheft(r *http.Request) (any, error) {
	theft, ok := m.replica.State().Theft(r.PathValue("id"))
	if !ok {
		return nil, api.Errorf(api.CodeNotFound, "no node %q was removed as stolen", r.PathValue("id")).
			WithHint("redflag nodes remove NODE --stolen")
	}
	theft.Changes = m.theftChanges(&theft, time.Now())
	if more := len(theft.Changes) - maxTheftChanges; more > 0 {
		theft.Changes, theft.More = theft.Changes[:maxTheftChanges], more
	}
	return theft, nil
}

// theftChanges lists what the thief may have created or changed, and the secrets that the
// node may have seen. What is revoked already is left out.
func (m *Members) theftChanges(theft *api.Theft, now time.Time) []api.TheftChange {
	var out []api.TheftChange
	add := func(kind, name string, at time.Time, reason, revoke string) {
		out = append(out, api.TheftChange{Kind: kind, Name: name, At: at, Reason: reason, Revoke: revoke})
	}
	recent := func(at time.Time) bool { return !at.Before(theft.Since) }
	st := m.replica.State()
	for _, op := range st.Operators() {
		revoke := "redflag operator revoke " + op.ID
		switch {
		case recent(op.RevokedAt):
			add("operator", op.ID, op.RevokedAt, "revoked since", op.RenewCommand())
		case !op.Live(now) && !state.CanExtend(&op.Operator, now): // no renewal brings it back
		case state.HasFirstKey(&op.Operator) && len(op.PublicKey) > 0:
			add("operator", op.ID, op.CreatedAt, "the thief knows the key if operator.json was on "+theft.Node, revoke)
		case recent(op.CreatedAt):
			add("operator", op.ID, op.CreatedAt, "created since by "+op.CreatedBy, revoke)
		case len(op.PublicKey) > 0 && !op.Token: // keys are not sent to nodes
		case op.CreatedAt.Before(theft.RemovedAt):
			add("operator", op.ID, op.CreatedAt, "the thief knows the token if it was sent to "+theft.Node, revoke)
		}
	}
	for _, t := range st.Tokens() {
		if t.Revoked || !now.Before(t.ExpiresAt) || t.Used >= t.Seats || t.CreatedAt.After(theft.RemovedAt) {
			continue
		}
		reason := "the thief may know it"
		if recent(t.CreatedAt) {
			reason = "created since"
		}
		add("token", t.ID, t.CreatedAt, fmt.Sprintf("%s; %d more %ss can enrol with it", reason, t.Seats-t.Used, t.Kind), "redflag token revoke "+t.ID)
	}
	for before := uint64(0); ; {
		page := st.SettingsHistory(before, 100)
		for _, c := range page {
			if recent(c.At) && c.UndoneBy == 0 && c.Undoes == 0 && !c.At.After(theft.RemovedAt) {
				add("setting", fmt.Sprint(c.Change), c.At, "changed since by "+c.By+" ("+c.Layer+"): "+c.String(), fmt.Sprintf("redflag settings undo %d", c.Change))
			}
		}
		if len(page) == 0 || !recent(page[len(page)-1].At) {
			break
		}
		before = page[len(page)-1].Change
	}
	for _, n := range st.Nodes() {
		if recent(n.EnrolledAt) && !n.EnrolledAt.After(theft.RemovedAt) {
			add("node", n.ID, n.EnrolledAt, "joined since", "redflag nodes remove "+n.ID+" --stolen")
		}
	}
	st.EachAgent(func(a *api.Agent) {
		if recent(a.EnrolledAt) && !a.EnrolledAt.After(theft.RemovedAt) {
			add("agent", a.ID, a.EnrolledAt, "enrolled since", "redflag agents revoke "+a.ID)
		}
	})
	slices.SortFunc(out, func(a, b api.TheftChange) int {
		if a.Kind != b.Kind { // agents last: there can be many
			return strings.Compare(theftOrder[a.Kind], theftOrder[b.Kind])
		}
		return b.At.Compare(a.At)
	})
	return out
}

// theftOrder sorts changes by what a thief could do with them.
var theftOrder = map[string]string{"operator": "1", "node": "2", "token": "3", "setting": "4", "agent": "5"}
