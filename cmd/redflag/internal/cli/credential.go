package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"redflag/agent/host/service"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
	"redflag/node/identity"
)

// ReadCredential reads a credential file.
func ReadCredential(path string) (cred identity.Credential, err error) {
	b, err := textfile.Read(path, textfile.MaxSize)
	if errors.Is(err, fs.ErrNotExist) {
		return cred, api.Errorf(api.CodeUnauthenticated, "credential file %s does not exist", path).
			WithHint("%s", missingCredentialHint(path))
	}
	if err != nil {
		return cred, fmt.Errorf("cannot read credential: %w\n  next: pass --credential with a copy of operator.json that you can read", err)
	}
	if len(b) == 0 {
		return cred, api.Errorf(api.CodeInvalid, "%s is not a credential file: it is empty", path).
			WithHint("copy the file again from its source; if you have just installed your first node, run redflag keys init --credential - and paste the line that the node has printed")
	}
	if err := json.Unmarshal(b, &cred); err != nil {
		return cred, api.Errorf(api.CodeInvalid, "%s is not a credential file: %v", path, err).
			WithHint("use an unchanged copy of the first node's operator.json, or the file from redflag operator create --out")
	}
	return cred, nil
}

// missingCredentialHint does not invite an admin's credential onto a machine or a server.
func missingCredentialHint(path string) string {
	const elsewhere = "run this command without sudo on your own computer, which has your keys"
	_, noAgent := os.Stat(service.ConfigFile())
	_, noNode := os.Stat(NodeConfig)
	switch {
	case path != DefaultCredential():
	case noAgent == nil:
		return "to see this machine's state, run sudo redflag agent status; to manage the fleet, " + elsewhere
	case noNode == nil:
		return "this computer is a RedFlag server: " + elsewhere
	case os.Getenv("SUDO_USER") != "":
		return elsewhere
	}
	return "copy operator.json (your credential file) to that path, or pass --credential FILE; to join a colleague's cluster, run redflag operator join NAME; if you have just installed your first node, run redflag keys init --credential - and paste the line that the node has printed"
}

// WriteCredential replaces a credential file.
func WriteCredential(path string, cred identity.Credential) error {
	b, err := json.MarshalIndent(cred, "", "  ")
	if err != nil {
		return err
	}
	return durable.WriteFile(path, append(b, '\n'), 0o600)
}

// CreateCredential writes a new credential file. It never replaces an existing file, whose key
// would be lost.
func CreateCredential(path string, cred identity.Credential) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	switch {
	case errors.Is(err, fs.ErrExist):
		return api.Errorf(api.CodeConflict, "no credential was created, because the file %s exists already", path).WithHint("choose another file, or delete the existing file if nobody needs it")
	case err != nil:
		return api.Errorf(api.CodeInvalid, "cannot write the credential: %v", err).WithHint("choose a file in a directory that exists")
	}
	if err = errors.Join(f.Close(), WriteCredential(path, cred)); err != nil {
		_ = os.Remove(path)
	}
	return err
}

// Whoami returns the caller's identity, as the cluster knows it.
func Whoami(cmd *cobra.Command, client *api.Client) (self api.Whoami, err error) {
	err = client.Do(cmd.Context(), http.MethodGet, "/v1/operators/self", nil, &self)
	return self, err
}

// SeesAll reports whether the caller may read about the whole cluster. Commands ask before a request that they can do
// without, because its refusal would be in the audit log.
func SeesAll(ctx context.Context, client *api.Client) bool {
	var self api.Whoami
	return (client.Key != nil || client.Bearer != "") && client.Do(ctx, http.MethodGet, "/v1/operators/self", nil, &self) == nil && self.Sight() == nil
}

// Sharable returns the caller's credential without its secret, and with all known nodes.
func Sharable(cmd *cobra.Command) (identity.Credential, error) {
	path, _ := cmd.Flags().GetString("credential")
	cred, err := ReadCredential(path)
	if known := ServersFor(cred); known != nil {
		cred.Servers = known.Known
	}
	return identity.Credential{Servers: cred.Servers, Authorities: cred.Authorities}, err
}
