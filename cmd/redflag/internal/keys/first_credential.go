package keys

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/net/outbound"
	"redflag/node/identity"
)

// adoptCredential makes the credential on standard input the default one, if the node accepts it, and points --credential at it.
func adoptCredential(cmd *cobra.Command) error {
	if isSetUp(cmd) {
		fmt.Fprintf(cmd.ErrOrStderr(), alreadySetUp, Dir(cmd), defaultLineFile())
	}
	pasted, err := cli.PastedCredential(cmd)
	if err != nil {
		return err
	}
	path := cli.DefaultCredential()
	cred, err := keepOwnKey(path, pasted)
	if err != nil {
		return err
	}
	client, err := cli.ClientFor(cmd, cred)
	if err != nil {
		return err
	}
	cred.Servers = slices.Clone(client.Servers) // --server counts for later commands too
	if err := checkPorts(cmd, client); err != nil {
		return err
	}
	if err := os.MkdirAll(cli.ConfigDir(), 0o700); err != nil {
		return err
	}
	if err := cli.WriteCredential(path, cred); err != nil {
		return err
	}
	return cli.ReplaceFlag(cmd, "credential", path)
}

const alreadySetUp = `This computer is set up already: it has a credential, and keys in %s.
  to see the fleet: redflag status
  for more machines: redflag token create --seats 10 --allow-reboot --no-auto-updates --out "%s"
Press Ctrl-C to stop. If the earlier setup did not finish, continue instead: paste the line that starts with "rfc1." again.
`

func isSetUp(cmd *cobra.Command) bool {
	_, noCredential := cli.ReadCredential(cli.DefaultCredential())
	_, noKeys := os.Stat(filepath.Join(Dir(cmd), "1.root.json"))
	return noCredential == nil && noKeys == nil
}

// keepOwnKey returns the credential to save at path. It never drops the key there, which may be that of the only admin.
func keepOwnKey(path string, pasted identity.Credential) (identity.Credential, error) {
	info, err := os.Stat(path)
	if os.IsNotExist(err) || (err == nil && info.Size() == 0) {
		return pasted, nil
	}
	own, err := cli.ReadCredential(path)
	if err != nil || own.Cluster() != pasted.Cluster() {
		return own, api.Errorf(api.CodeConflict, "the pasted credential was not saved: the file %s exists, and is not a credential of this cluster", path).
			WithHint("rename the directory %s, then repeat this command; do not delete the directory, because it may contain the keys of another cluster", cli.ConfigDir())
	}
	own.Servers = pasted.Servers
	return own, nil
}

// checkPorts fails if the operators' port is closed. It only warns of the mesh port, which a firewall may open for machines alone.
func checkPorts(cmd *cobra.Command, client *api.Client) error {
	var nodes []api.Node
	err := client.Do(cmd.Context(), http.MethodGet, "/v1/nodes", nil, &nodes)
	switch {
	case api.CodeOf(err) == api.CodeUnavailable:
		return api.Errorf(api.CodeUnavailable, "%v", err).
			WithHint("check the server's host name, and open both ports in its firewall (7420/tcp and 7421/tcp by default); then repeat this command, and paste the line that starts with rfc1. again")
	case err != nil:
		return err
	case len(nodes) == 0:
		return api.Errorf(api.CodeUnavailable, "the node is still starting").WithHint("repeat this command")
	}
	answered := slices.IndexFunc(nodes, func(n api.Node) bool { return n.API == client.Server() })
	mesh := nodes[max(answered, 0)].MeshAddr
	ctx, cancel := context.WithTimeout(cmd.Context(), 10*time.Second)
	defer cancel()
	conn, err := (&outbound.Dialer{Sockets: cli.Sockets(cmd)}).DialContext(ctx, "tcp", mesh)
	if err != nil {
		cli.Warn(cmd, fmt.Sprintf("this computer cannot reach %s, the server port that your machines will connect to: %v", mesh, err),
			"before you enrol machines, make sure that the server's firewall lets them reach that port (the setup continues anyway)")
		return cmd.Context().Err()
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "the server is reachable, and both ports answer: %s for machines, %s for your redflag commands\n", cli.Plain(mesh), cli.Plain(client.Server()))
	return conn.Close()
}
