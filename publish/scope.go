package publish

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"redflag/api"
	"redflag/trust"
)

// A publisher who reads only a scope gets the file of one delegated role, and no other metadata. It verifies that file
// with its own copy of the targets.

// readsScope reports whether the caller reads only a scope. If the node does not say, the next request tells why.
func readsScope(ctx context.Context, client *api.Client) bool {
	var self api.Whoami
	err := client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, &self)
	return err == nil && self.Sight() != nil
}

// syncInScope prepares the keys for a publication within a scope.
func (p *Publisher) syncInScope(ctx context.Context) error {
	if p.Role == "" {
		return api.Errorf(api.CodeDenied, "an operator with a scope publishes only with a delegated key").
			WithHint("pass --role; an admin creates one with redflag keys delegate")
	}
	status, err := p.roleStatus(ctx)
	if err != nil {
		return err
	}
	roles, err := trust.Delegations(p.Keys.Targets())
	if err != nil {
		return err
	}
	// With other keys than the cluster's, the next file could drop valid versions, or keep those of a revoked key.
	same := func(d trust.Delegation) bool { return d.Role == p.Role && slices.Equal(d.Keys, status.Keys) }
	if !slices.ContainsFunc(roles, same) {
		return api.Errorf(api.CodeConflict, "the role %s has other keys in the cluster than in your targets.json", p.Role).
			WithHint("ask an admin for new copies of root.json and targets.json: an operator with a scope cannot fetch them")
	}
	return p.Keys.SkipTo(status.MinVersion, time.Now())
}

func (p *Publisher) roleStatus(ctx context.Context) (status api.RoleStatus, err error) {
	err = p.Client.Do(ctx, http.MethodGet, "/v1/trust/roles/"+url.PathEscape(p.Role), nil, &status)
	return status, err
}

// current returns the cluster's metadata of the publisher's role, or nil.
func (p *Publisher) current(ctx context.Context) ([]byte, error) {
	if !p.scoped {
		return currentFile(ctx, p.Client, p.role())
	}
	status, err := p.roleStatus(ctx)
	return status.Targets, err
}
