package access

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/web"
)

// maxNamed is the largest number of IDs in one warning. Warnings are headers, which reverse proxies limit.
const maxNamed = 10

// RevokeOperator makes an operator's key or token invalid, or ends a person's sessions. It answers what has ended, and
// warns of what is left.
func (g *Guard) RevokeOperator(r *http.Request) (any, error) {
	name := r.PathValue("id")
	id, ambiguous := g.replica.State().ResolveOperatorID(name)
	if ambiguous != nil {
		return nil, ambiguous
	}
	l := findLeaver(g.replica.State(), id, time.Now())
	held := l.holdings()
	if err := g.replica.Ensure(r.Context(), state.TypeRevokeOperator, state.RevokeOperator{ID: name}); err != nil {
		return nil, err
	}
	web.Warn(r.Context(), slices.Concat(l.rolloutsLeft(), l.tokensLeft(), l.createdLeft(OperatorID(r)), l.namesakesLeft())...)
	return held, nil
}

// leaver is the operator or the person that a request revokes.
type leaver struct {
	api.Operator
	state *state.Machine
	now   time.Time
}

// findLeaver looks up the ID of an operator, a person or a session.
func findLeaver(st *state.Machine, id string, now time.Time) *leaver {
	if op, ok := st.Operator(id); ok && op.Provider == "" {
		return &leaver{op.Operator, st, now}
	}
	name, _, _ := strings.Cut(id, "+")
	for _, p := range st.People() {
		if p.ID == name {
			return &leaver{p, st, now}
		}
	}
	return &leaver{api.Operator{ID: id}, st, now}
}

// is reports whether id is that of the leaver, or of one of the leaver's sessions.
func (l *leaver) is(id string) bool {
	return id == l.ID || l.Provider != "" && strings.HasPrefix(id, l.ID+"+")
}

// holdings returns what is valid, and ends with the revocation.
func (l *leaver) holdings() api.RevokeOperatorResponse {
	held := api.RevokeOperatorResponse{Revoked: l.Operator, Sessions: len(l.state.LiveSessions(l.now)[l.ID]), Tokens: l.state.UsableTokensOf(l.ID, l.now)}
	for _, op := range l.state.Operators() {
		if op.Live(l.now) && (op.ID == l.ID || op.Person == l.ID) {
			held.Operators = append(held.Operators, op.ID)
		}
	}
	return held
}

func (l *leaver) rolloutsLeft() []string {
	var unfinished, assigned []string
	for _, r := range l.state.Rollouts() {
		if l.is(r.CreatedBy) && !r.IsOver() {
			unfinished = append(unfinished, r.ID)
		}
	}
	for _, a := range l.state.Assignments() {
		if l.is(a.CreatedBy) && !slices.Contains(unfinished, a.Rollout) {
			assigned = append(assigned, a.Rollout)
		}
	}
	return slices.Concat(
		warningOf("these rollouts of "+l.ID+" go on", unfinished, "to stop one: redflag rollout abort ID"),
		warningOf("these finished rollouts of "+l.ID+" still assign their version", assigned, "see redflag desired"),
	)
}

// tokensLeft names all registration tokens from keys, because the state does not know which key has created each.
func (l *leaver) tokensLeft() []string {
	if l.Provider != "" || l.Role != api.OperatorAdmin {
		return nil
	}
	return warningOf(l.ID+" may have created these enrolment tokens, which stay valid", l.state.UsableTokensOf("", l.now), "to end one: redflag token revoke ID")
}

// createdLeft names the credentials of which the leaver may have a copy, other than the caller's own.
func (l *leaver) createdLeft(caller string) []string {
	var ids []string
	for _, op := range l.state.Operators() {
		if op.Live(l.now) && l.is(op.CreatedBy) && op.ID != caller {
			ids = append(ids, op.ID)
		}
	}
	return warningOf(l.ID+" has created or renewed these credentials, which stay valid", ids, "to make a copy useless: redflag operator renew NAME")
}

func (l *leaver) namesakesLeft() []string {
	var ids, described []string
	for _, op := range l.state.Operators() {
		if op.Live(l.now) && namesakes(&l.Operator, &op.Operator) {
			ids = append(ids, op.ID)
			described = append(described, fmt.Sprintf("%s (%s, has a key or an API token)", op.ID, op.Role))
		}
	}
	for _, p := range l.state.People() {
		if p.RevokedAt.IsZero() && namesakes(&l.Operator, &p) {
			ids = append(ids, p.ID)
			described = append(described, fmt.Sprintf("%s (signs in at %s)", p.ID, p.Provider))
		}
	}
	name := "NAME"
	if len(ids) == 1 {
		name = ids[0]
	}
	return warningOf("not revoked, and possibly the same person", described, "if so: redflag operator revoke "+name)
}

// warningOf returns one warning that lists items, or none if there are no items.
func warningOf(what string, items []string, next string) []string {
	if len(items) == 0 {
		return nil
	}
	list := strings.Join(items[:min(len(items), maxNamed)], ", ")
	if len(items) > maxNamed {
		list += fmt.Sprintf(" and %d more", len(items)-maxNamed)
	}
	return []string{what + ": " + list + "; " + next}
}
