package cli

import (
	"fmt"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/node/identity"
)

// UpgradeCredential replaces the API token in a credential file of an earlier version with a
// key. It saves the key to a separate file before the cluster learns of it, so that a repeated call
// continues after a failure.
func UpgradeCredential(cmd *cobra.Command, path string) error {
	old, err := ReadCredential(path)
	if err != nil {
		return err
	}
	if old.SignIn != nil {
		return Printf(cmd, "%s has no API token to replace, because it is a file for single sign-on\n", path)
	}
	if old.Key != nil {
		return Printf(cmd, "%s has a key already, so it needs no upgrade\n", path)
	}
	nextPath := path + ".new"
	next, err := ReadCredential(nextPath)
	resumed := err == nil
	if api.CodeOf(err) == api.CodeUnauthenticated { // it does not exist
		next, err = newCredential(cmd, old)
		if err == nil {
			err = WriteCredential(nextPath, next)
		}
	}
	if err != nil {
		return err
	}
	if !resumed || !knowsKey(cmd, next) {
		client, err := ClientFor(cmd, old)
		if err != nil {
			return err
		}
		if err := client.Do(cmd.Context(), http.MethodPost, "/v1/operators/self/upgrade", api.UpgradeOperatorRequest{PublicKey: next.Key.Public()}, nil); err != nil {
			return err
		}
	}
	if err := os.Rename(nextPath, path); err != nil {
		return fmt.Errorf("your API token was replaced with a key, but the credential file could not be updated: %w\n  next: fix that error, and repeat this command", err)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s now has a key instead of an API token; the token no longer works, so replace all copies of the file\n", path)
	return err
}

// knowsKey reports whether the cluster accepts a credential.
func knowsKey(cmd *cobra.Command, cred identity.Credential) bool {
	client, err := ClientFor(cmd, cred)
	return err == nil && client.Do(cmd.Context(), http.MethodGet, "/v1/operators/self", nil, nil) == nil
}

// newCredential returns a credential like old, with a new key for the same operator.
func newCredential(cmd *cobra.Command, old identity.Credential) (identity.Credential, error) {
	client, err := ClientFor(cmd, old)
	if err != nil {
		return old, err
	}
	self, err := Whoami(cmd, client)
	if err != nil {
		return old, err
	}
	key := api.NewOperatorKey(self.ClusterID, self.ID)
	old.Key, old.Token = &key, ""
	return old, nil
}
