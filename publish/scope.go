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

const askForCopies = "ask an admin for new copies of root.json and targets.json: an operator with a scope cannot fetch them"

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
	return p.Keys.SkipTo(status.MinVersion, time.Now())
}

// roleStatus fetches the publisher's role, which must have the same keys in the cluster as here.
func (p *Publisher) roleStatus(ctx context.Context) (status api.RoleStatus, _ error) {
	roles, err := trust.Delegations(p.Keys.Targets())
	i := slices.IndexFunc(roles, func(d trust.Delegation) bool { return d.Role == p.Role })
	if err != nil || i < 0 {
		return status, api.Errorf(api.CodeNotFound, "your key directory has no targets.json with the role %s", p.Role).WithHint(askForCopies)
	}
	query := url.Values{"key_id": roles[i].Keys}
	if err := p.Client.Do(ctx, http.MethodGet, "/v1/trust/roles/"+url.PathEscape(p.Role)+"?"+query.Encode(), nil, &status); err != nil {
		return status, err
	}
	// With other keys than the cluster's, the next file could drop valid versions, or keep those of a revoked key.
	if !slices.Equal(roles[i].Keys, status.Keys) {
		return status, api.Errorf(api.CodeConflict, "the role %s has other keys in the cluster than in your targets.json", p.Role).WithHint(askForCopies)
	}
	return status, nil
}

// current returns the cluster's metadata of the publisher's role, or nil.
func (p *Publisher) current(ctx context.Context) ([]byte, error) {
	if !p.scoped {
		return currentFile(ctx, p.Client, p.role())
	}
	status, err := p.roleStatus(ctx)
	return status.Targets, err
}
