package patches

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
)

// ensureCredential keeps a staged credential that the cluster accepts, and otherwise creates one. It never takes over an
// existing operator, which another computer may use.
func (s *setup) ensureCredential(ctx context.Context, file, name string, role api.OperatorRole) error {
	path := s.stage.path(file)
	kept, err := s.keepCredential(ctx, path)
	if err != nil || kept {
		return err
	}
	var operators []api.Operator
	if err := s.get(ctx, "/v1/operators", &operators); err != nil {
		return err
	}
	taken := cli.NamesOf(operators, func(o api.Operator) string { return o.ID })
	id := name
	for n := 2; slices.Contains(taken, id); n++ {
		id = fmt.Sprintf("%s-%d", name, n)
	}
	if id != name {
		cli.Warn(s.cmd, "a credential named \""+name+"\" exists already, so the setup names the new credential \""+id+"\"", "if no other computer uses the old credential, revoke it: redflag operator revoke "+name)
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := keys.CreateYearlyCredential(s.cmd, s.client, id, role, path); err != nil {
		return err
	}
	s.sayf("created the credential %s (a login to the node, with %s permissions); once a year, run redflag keys renew so that the credential does not expire", id, role)
	return nil
}

// keepCredential reports whether a file has a credential that the cluster accepts. Such a file gets the CA that the
// caller trusts, because services do not learn of a rotation.
func (s *setup) keepCredential(ctx context.Context, path string) (bool, error) {
	own, err := cli.Sharable(s.cmd)
	if err != nil {
		return false, err
	}
	cred, err := cli.ReadCredential(path)
	rotated := cred.Authorities != "" && own.Authorities != "" && cred.Authorities != own.Authorities
	if rotated {
		cred.Authorities = own.Authorities
	}
	var client *api.Client
	if err == nil {
		client, err = cli.ClientFor(s.cmd, cred)
	}
	if err == nil {
		err = client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil)
	}
	if code := api.CodeOf(err); code == api.CodeUnauthenticated || code == api.CodeInvalid {
		return false, nil
	}
	if err == nil && rotated {
		err = cli.WriteCredential(path, cred)
	}
	return err == nil, err
}
