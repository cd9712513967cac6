package keys

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
	"redflag/publish/ceremony"
	"redflag/trust/signing"
)

func newOperatorRecover() *cobra.Command {
	var out, request, ca string
	cmd := &cobra.Command{
		Use:   "recover [NAME]",
		Short: "Create an admin with the offline root keys, if no other admin is left",
		Long: `Create an admin with the offline root keys, if no other admin is left.

This works when the keys of all admins have expired, or when a thief has revoked them. If several root
keys must sign, the command writes a request: each holder of a root key runs it with
--request, and the last one sends it. Only the --out file is secret.

The addresses and the CA of the cluster are read from the credential file, even if its key is
no longer valid. Without such a file, pass --server and --ca.`,
		Example: "  redflag operator recover rita --out rita.json\n  redflag operator recover --request rita.json.request",
		Args:    cli.AtMostOneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (request != "") || (len(args) == 1 && out == "") {
				return cli.Usagef("these arguments do not fit together. To create a new admin, pass NAME and --out FILE. To add your signature to a recovery that a colleague has started, pass --request without NAME")
			}
			cred, err := lostCredential(cmd, ca)
			if err != nil {
				return err
			}
			client, err := cli.ClientFor(cmd, cred)
			if err != nil {
				return err
			}
			client.Key, client.Bearer = nil, "" // they are not valid, and would only count as guesses
			repo, err := signing.Open(Dir(cmd), Options(cmd))
			if err != nil {
				return err
			}
			if request != "" {
				op, err := ceremony.SignRecovery(cmd.Context(), client, repo, request)
				return printRecovered(cmd, op, err)
			}
			key := api.NewOperatorKey(cred.Cluster(), args[0])
			req, err := repo.NewRecovery(args[0], key.Public(), time.Now())
			if err != nil {
				return err
			}
			cred.Key, cred.Token, cred.SignIn = &key, "", nil
			if err := cli.CreateCredential(out, cred); err != nil {
				return err
			}
			if _, err := fmt.Fprintf(cmd.OutOrStdout(), "wrote the credential of the new admin %s to %s; it works once the cluster has accepted the recovery\n", args[0], out); err != nil {
				return err
			}
			op, err := ceremony.SendRecovery(cmd.Context(), client, out+".request", req)
			return printRecovered(cmd, op, err)
		},
	}
	f := cmd.Flags()
	f.StringVar(&out, "out", "", "file for the credential of the new admin")
	f.StringVar(&ca, "ca", "", "file with the cluster's CA certificate, needed if you have no credential file; use identity/ca.pem from the data directory of any node")
	f.StringVar(&request, "request", "", "sign and send this recovery request file, which another holder of a root key has created")
	f.String("keys", DefaultDir(), "directory of the signing keys")
	AddPassphraseFlags(cmd)
	return cmd
}

// lostCredential returns the addresses and the CA of a cluster whose operators have no valid
// key: from the credential file, or from --server and the CA file of a node. The key in the
// result only names the cluster.
func lostCredential(cmd *cobra.Command, ca string) (cred identity.Credential, err error) {
	if ca == "" {
		path, _ := cmd.Flags().GetString("credential")
		cred, err = cli.ReadCredential(path)
		if (err == nil && cred.Cluster() == "") || api.CodeOf(err) == api.CodeUnauthenticated {
			return cred, api.Errorf(api.CodeInvalid, "cannot tell which cluster to connect to: the credential file %s does not exist, or does not identify the cluster", path).
				WithHint("pass --server https://HOST:7421 and --ca FILE, where FILE is a copy of identity/ca.pem from the data directory of a node")
		}
		if known := cli.ServersFor(cred); known != nil {
			cred.Servers = known.Known
		}
		return cred, err
	}
	if cred.Servers, _ = cmd.Flags().GetStringSlice("server"); len(cred.Servers) == 0 {
		return cred, cli.WrongUsage(errors.New("--ca needs the address of a node too: add --server https://HOST:7421"))
	}
	bundle, cluster, err := readCA(ca)
	cred.Authorities, cred.Key = string(bundle), &api.OperatorKey{Cluster: cluster}
	return cred, err
}

func printRecovered(cmd *cobra.Command, op api.Operator, err error) error {
	if err == nil {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "the recovery succeeded: %s is an admin until %s\n  next: check who has access with redflag operator list, and revoke any operator you do not know\n", op.ID, cli.Stamp(op.ExpiresAt))
	}
	return err
}
