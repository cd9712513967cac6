package compliance

import (
	"net/http"
	"slices"
	"strconv"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/access"
)

// ListAcceptances returns all acceptances, oldest first.
func (c *Compliance) ListAcceptances(*http.Request) (any, error) {
	return c.Replica.State().Acceptances(), nil
}

// Accept records an acceptance, and returns it.
func (c *Compliance) Accept(r *http.Request, req api.AcceptRequest) (any, error) {
	if err := req.Validate(); err != nil {
		return nil, err
	}
	by := access.OperatorID(r)
	if _, err := c.Replica.Propose(r.Context(), state.TypeAccept, state.Accept{Request: req, By: by}); err != nil {
		return nil, err
	}
	for _, a := range slices.Backward(c.Replica.State().Acceptances()) {
		if a.By == by && a.Reason == req.Reason && slices.Equal(a.Packages, req.Packages) {
			return a, nil
		}
	}
	return nil, api.Errorf(api.CodeIndeterminate, "node %s does not have the acceptance yet", c.Replica.ID).WithHint("look for it: redflag patches accept")
}

// WithdrawAcceptance ends an acceptance now.
func (c *Compliance) WithdrawAcceptance(r *http.Request) (any, error) {
	id, err := strconv.Atoi(r.PathValue("id"))
	if err != nil {
		return nil, api.Errorf(api.CodeNotFound, "there is no acceptance %.40q", r.PathValue("id")).WithHint("list them: redflag patches accept")
	}
	_, err = c.Replica.Propose(r.Context(), state.TypeWithdrawAcceptance, state.WithdrawAcceptance{ID: id, By: access.OperatorID(r)})
	return nil, err
}
