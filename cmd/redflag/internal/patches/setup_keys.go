package patches

import (
	"bytes"
	"context"
	"crypto"
	"fmt"
	"net/http"
	"os"
	"slices"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

const (
	timerName = "timer" // of its key, its operator and its directory in the stage
	timerRole = "patches"
)

// checkCluster returns an error if the timer was set up for another cluster than that of repo.
func (st stage) checkCluster(repo *signing.Repository) error {
	if !st.has(stagedFirstRoot) {
		return nil
	}
	first, err := os.ReadFile(st.path(stagedFirstRoot))
	if err != nil || bytes.Equal(first, repo.First()) {
		return err
	}
	old := st.dir
	if st.local {
		old += ", " + installedAt[stagedNotifyCredential] + " and all files in " + timerDir + "/"
	}
	return api.Errorf(api.CodeConflict, "the timer belongs to another cluster").
		WithHint("pass --out with a new directory, or, if that cluster is gone, delete %s", old)
}

// ensureTimerKey gives the timer a key that signs only patch sets. The first root is written last, and marks that as
// done: a key that was revoked since must not get its role back.
func (s *setup) ensureTimerKey(ctx context.Context, k *ceremony.Keys) error {
	if s.stage.has(stagedFirstRoot) {
		s.sayf("the timer keeps its key")
		return nil
	}
	roles, err := trust.Delegations(k.Repo.Targets())
	if err != nil {
		return err
	}
	if slices.ContainsFunc(roles, func(d trust.Delegation) bool { return d.Role == timerRole && !d.PatchSetsOnly }) {
		return api.Errorf(api.CodeConflict, "the role %s may sign more than patch sets, so its key must not be on a timer", timerRole).
			WithHint("redflag keys delegate %s --patch-sets-only, then repeat the setup", timerRole)
	}
	key, err := s.stage.timerKey()
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(roles, func(d trust.Delegation) bool { return slices.Contains(d.Keys, key.ID) }) {
		if err := delegateToTimer(ctx, k, key.Public); err != nil {
			return err
		}
	}
	s.sayf("gave the timer a key that signs only patch sets (role %s)", timerRole)
	if err := s.stage.write("timer/root.json", k.Repo.Root()); err != nil {
		return err
	}
	if err := s.stage.write("timer/targets.json", k.Repo.Targets()); err != nil {
		return err
	}
	return s.stage.write(stagedFirstRoot, k.Repo.First())
}

// timerKey returns the key that an interrupted setup has created, or a new one.
func (st stage) timerKey() (key signing.Key, err error) {
	if st.has(stagedKeyID) {
		return st.readTimerKey()
	}
	if err := os.RemoveAll(st.path("timer/keys")); err != nil { // it may have half a key
		return key, err
	}
	key, err = signing.NewKey(st.path(timerName), timerName, signing.Options{})
	if err != nil {
		return key, err
	}
	return key, st.write(stagedKeyID, []byte(key.ID))
}

func (st stage) readTimerKey() (signing.Key, error) {
	id, err := os.ReadFile(st.path(stagedKeyID))
	if err != nil {
		return signing.Key{}, err
	}
	text, err := os.ReadFile(signing.PublicKeyPath(st.path(timerName), timerName))
	if err != nil {
		return signing.Key{}, err
	}
	public, err := signing.ParsePublicKey(text)
	return signing.Key{ID: string(id), Public: public}, err
}

func delegateToTimer(ctx context.Context, k *ceremony.Keys, key crypto.PublicKey) error {
	r, err := k.Delegate(ctx, signing.DelegationChange{Role: timerRole, Grant: []crypto.PublicKey{key}, PatchSetsOnly: new(true)})
	if err != nil || r.Sent {
		return err
	}
	return api.Errorf(api.CodeConflict, "the timer's key needs further signatures").
		WithHint("pass %s to the next signer, for redflag keys sign --staged; repeat the setup after redflag keys push", r.Dir)
}

// ensureCredential keeps a staged credential that the cluster accepts, and otherwise creates one. It never takes over an
// existing operator, which another computer may use.
func (s *setup) ensureCredential(ctx context.Context, file, name string, role api.OperatorRole) error {
	path := s.stage.path(file)
	accepted, err := s.accepts(ctx, path)
	if err != nil || accepted {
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
		cli.Warn(s.cmd, "the operator "+name+" exists already, so this one is "+id, "if no other computer uses it: redflag operator revoke "+name)
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := keys.CreateYearlyCredential(s.cmd, s.client, id, role, path); err != nil {
		return err
	}
	s.sayf("created the credential %s (role %s); once a year, run redflag keys renew", id, role)
	return nil
}

// accepts reports whether a file has a credential that the cluster accepts.
func (s *setup) accepts(ctx context.Context, path string) (bool, error) {
	var client *api.Client
	cred, err := cli.ReadCredential(path)
	if err == nil {
		client, err = cli.ClientFor(s.cmd, cred)
	}
	if err == nil {
		err = client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, nil)
	}
	if code := api.CodeOf(err); code == api.CodeUnauthenticated || code == api.CodeInvalid {
		return false, nil
	}
	return err == nil, err
}
