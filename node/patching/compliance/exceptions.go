package compliance

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/access"
	"redflag/node/view"
)

// ListExceptions returns the acceptances, oldest first.
func (c *Compliance) ListExceptions(r *http.Request) (any, error) {
	return c.exceptions(r.Context()), nil
}

// exceptions returns those that concern the reader's machines.
func (c *Compliance) exceptions(ctx context.Context) []api.Acceptance {
	v := view.Of(ctx, c.Replica)
	all := slices.DeleteFunc(c.Replica.State().Exceptions(), func(a api.Acceptance) bool { return !v.Any(a.Selector.Matches) })
	for i := range all {
		all[i] = v.Exception(all[i])
	}
	return all
}

// Accept records an acceptance, and returns it.
func (c *Compliance) Accept(r *http.Request, req api.AcceptRequest) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	entry, err := state.NewException(req, access.OperatorOf(r.Context()))
	if err != nil {
		return nil, err
	}
	var same api.Acceptance
	ctx := r.Context()
	repeat := c.Replica.Repeats(ctx, func() bool {
		for _, a := range c.exceptions(ctx) {
			if repeats(entry.Request, &a, time.Now()) {
				same = a
				return true
			}
		}
		return false
	})
	if repeat {
		return same, nil
	}
	if _, err := c.Replica.Propose(ctx, state.TypeAccept, entry); err != nil {
		return nil, err
	}
	for _, a := range slices.Backward(c.Replica.State().Exceptions()) {
		if a.By == entry.By && a.Exclude == req.Exclude && a.Reason == req.Reason && slices.Equal(a.Packages, req.Packages) {
			return a, nil
		}
	}
	return nil, api.Errorf(api.CodeIndeterminate, "node %s does not have the exception yet", c.Replica.ID).WithHint("look for it: redflag patches accept")
}

// repeats reports whether req asks for what an acceptance in force already says.
func repeats(req api.AcceptRequest, a *api.Acceptance, now time.Time) bool {
	inForce := a.WithdrawnBy == "" && !a.EndedAt(now)
	sameSubject := slices.Equal(a.Packages, req.Packages) && a.Selector.Contains(req.Selector) && req.Selector.Contains(a.Selector)
	sameTerms := a.Exclude == req.Exclude && a.Reason == req.Reason && a.Until.Equal(req.Until)
	return inForce && sameSubject && sameTerms
}

// WithdrawException ends an acceptance now.
func (c *Compliance) WithdrawException(r *http.Request) (any, error) {
	id, err := strconv.Atoi(r.PathValue("id"))
	if err != nil {
		return nil, api.Errorf(api.CodeNotFound, "there is no exception %.40q", r.PathValue("id")).WithHint("list them: redflag patches accept")
	}
	err = c.Replica.Ensure(r.Context(), state.TypeWithdrawException, state.WithdrawException{ID: id, By: access.OperatorID(r)})
	return nil, err
}
