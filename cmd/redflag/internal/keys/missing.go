package keys

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"redflag/api"
	"redflag/publish"
	"redflag/trust"
	"redflag/trust/signing"
)

// CheckSigner returns an error with the remedy unless dir has a key of a role. An empty role means targets. Commands
// call it before machines scan or do a dry run.
func CheckSigner(ctx context.Context, client *api.Client, dir, role string) error {
	repo, err := signing.Open(dir, signing.Options{})
	if err != nil {
		return explainMissing(ctx, client, dir, err)
	}
	p := &publish.Publisher{Client: client, Keys: repo, Dir: dir, Role: role}
	err = p.CheckKeys(ctx)
	if !errors.Is(err, signing.ErrNoKeys) {
		return err
	}
	hint := "if you sign as a delegated role, pass --role; if your keys are in another directory, pass --keys DIR; otherwise get keys of your own with redflag operator join NAME"
	if role != "" {
		hint = "pass the directory of that role's key with --keys, or ask an admin to add your key with redflag keys delegate " + role + " --public-key FILE"
	} else {
		role = trust.RoleTargets
	}
	return noKeys(fmt.Sprintf("you cannot sign: %s has no key that the cluster accepts for the role %s; it may be revoked, or not added yet", dir, role), hint)
}

// explainMissing adds the remedy to an error of signing.Open. It depends on whether the cluster has keys. client may be nil.
func explainMissing(ctx context.Context, client *api.Client, dir string, err error) error {
	if !errors.Is(err, signing.ErrNoKeys) {
		return err
	}
	if name := pendingJoin(dir); name != "" {
		return noKeys("you cannot sign yet: there are no signing keys in "+dir+" that the cluster knows, because you have not finished joining",
			"ask the admin for the reply to your request, and run redflag operator join "+name+" --reply FILE")
	}
	unknown := noKeys("there are no signing keys in "+dir,
		"if they are in another directory, pass --keys DIR; in a colleague's cluster, get your own with redflag operator join NAME; for a new cluster, run redflag keys init")
	if client == nil {
		return unknown
	}
	var status api.TrustStatus
	asked := client.Do(ctx, http.MethodGet, "/v1/trust", nil, &status)
	if asked == nil && status.Versions["root"] == 0 {
		return noKeys("there are no signing keys in "+dir+", and the cluster has none yet", "create them with redflag keys init")
	}
	if asked != nil && api.CodeOf(asked) != api.CodeDenied { // an operator with a scope may not ask
		return unknown
	}
	return noKeys("you cannot sign: there are no signing keys in "+dir+", and the cluster's keys are on another computer",
		"get keys of your own with redflag operator join NAME, which an admin with keys must confirm; if your keys are in another directory, pass --keys DIR")
}

// MissingError says that this computer has no key to sign with, and what to do.
type MissingError struct{ Message, Hint string }

func (e *MissingError) Error() string { return e.Message + "\n  next: " + e.Hint }

func (e *MissingError) Unwrap() error { return signing.ErrNoKeys }

func noKeys(message, hint string) error { return &MissingError{Message: message, Hint: hint} }
