package keys

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/textfile"
	"redflag/trust/pki"
)

func newCACommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Show and rotate the cluster's certificate authority",
		Long: `Show and rotate the cluster's certificate authority.

A rotation has stages. Each starts when every node and agent has confirmed the one
before: "spread" distributes the next authority, "reissue" issues a certificate from it
to every node and agent, and then the old authority is retired. Agents can poll
throughout. A node or agent that is offline blocks the rotation; redflag ca advance
--force continues without it, and it then has to enrol again. The command names such
nodes and agents, and asks first.`,
		Example: "  redflag ca rotate && redflag ca status",
	}
	cli.AddClientFlags(cmd)
	var force, yes bool
	advance := &cobra.Command{
		Use:     "advance",
		Short:   "Start the next stage of a rotation now",
		Example: "  redflag ca advance --force",
		Args:    cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if force && !yes {
				if err := confirmForced(cmd); err != nil {
					return err
				}
			}
			return caDo(cmd, http.MethodPost, "/v1/ca/advance", api.CAAdvance{Force: force})
		},
	}
	advance.Flags().BoolVar(&force, "force", false, "do not wait for nodes and agents that have not confirmed the current stage; they then have to enrol again")
	advance.Flags().BoolVar(&yes, "yes", false, "do not ask for confirmation with --force")
	var ca string
	status := &cobra.Command{
		Use: "status", Short: "Show the authorities, and which nodes and agents a rotation waits for", Example: "  redflag ca status --json", Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if ca != "" {
				if err := trustCA(cmd, ca); err != nil {
					return err
				}
			}
			return caDo(cmd, http.MethodGet, "/v1/ca", nil)
		},
	}
	status.Flags().StringVar(&ca, "ca", "", "CA certificate to save in your credential file, if that file still has the CA from before a rotation; use identity/ca.pem from the data directory of any node")
	for _, c := range []*cobra.Command{status, {
		Use: "rotate", Short: "Start a rotation of the authority", Example: "  redflag ca rotate", Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := caDo(cmd, http.MethodPost, "/v1/ca/rotate", nil); err != nil {
				return err
			}
			warnOfOtherCredentials(cmd)
			return nil
		},
	}, advance} {
		cli.AddJSONFlag(c)
		cmd.AddCommand(c)
	}
	return cmd
}

// confirmForced lists the members that the next stage of a rotation can exclude, and asks.
func confirmForced(cmd *cobra.Command) error {
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	var status api.CAStatus
	if err := client.Do(cmd.Context(), http.MethodGet, "/v1/ca", nil, &status); err != nil || len(status.Waiting) == 0 {
		return err
	}
	count := strconv.Itoa(len(status.Waiting))
	if len(status.Waiting) >= api.MaxCAWaiting {
		count += " or more"
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "these nodes and agents have not confirmed this stage of the CA rotation: %s\n", strings.Join(status.Waiting, ", "))
	return cli.Confirm(cmd, false, fmt.Sprintf("Continue without %s nodes and agents? They will have to enrol again.", count), "nothing was changed")
}

func caDo(cmd *cobra.Command, method, path string, in any) error {
	var status api.CAStatus
	if err := cli.Do(cmd, method, path, in, &status); err != nil {
		return err
	}
	if err := refreshCredential(cmd, status.Bundle); err != nil {
		return err
	}
	if cli.WantsJSON(cmd) {
		return cli.PrintJSON(cmd.OutOrStdout(), status)
	}
	var rows [][]string
	for i, a := range status.Authorities {
		role := "trusted"
		if i == 0 {
			role = "signs"
		}
		rows = append(rows, []string{a.ID, role, cli.Stamp(a.NotAfter)})
	}
	if err := cli.PrintTable(cmd.OutOrStdout(), "", []string{"AUTHORITY", "ROLE", "EXPIRES"}, rows); err != nil {
		return err
	}
	if status.Stage == api.CASteady {
		return nil
	}
	return cli.Printf(cmd, "\nthe CA rotation is still running in the background (stage \"%s\", which began %s)\n  nodes and agents it is waiting for: %s\n  next: to follow the rotation, run redflag ca status\n",
		status.Stage, cli.Ago(status.Since), cli.OrDash(strings.Join(status.Waiting, ", ")))
}

// refreshCredential updates the CA bundle in the credential file. Otherwise the
// operator is locked out once the old authority is retired.
func refreshCredential(cmd *cobra.Command, bundle []byte) error {
	path, _ := cmd.Flags().GetString("credential")
	cred, err := cli.ReadCredential(path)
	if err != nil {
		return err
	}
	if cred.Authorities == "" || cred.Authorities == string(bundle) || len(bundle) == 0 {
		return nil
	}
	cred.Authorities = string(bundle)
	return cli.WriteCredential(path, cred)
}

// warnOfOtherCredentials names what a rotation locks out. The notifier is among it, so no event would reach anybody.
func warnOfOtherCredentials(cmd *cobra.Command) {
	cli.Warn(cmd, "other credential files stop working until they get the new CA. This includes those of the patch timer and the notifier",
		"if you use the timer, repeat redflag patches setup (with --out if you used that before) now, and again when redflag ca status shows that the rotation has finished. For each other file, run redflag ca status --credential FILE --ca ca.pem, with identity/ca.pem from a node")
}

// trustCA replaces the CA in the credential file with another of the same cluster.
func trustCA(cmd *cobra.Command, file string) error {
	bundle, cluster, err := readCA(file)
	if err != nil {
		return err
	}
	cred, err := cli.ReadCredential(cmd.Flag("credential").Value.String())
	if err != nil {
		return err
	}
	if own, err := pki.Bundle([]byte(cred.Authorities)); err == nil && own[0].ClusterID != cluster {
		return api.Errorf(api.CodeInvalid, "%s is the CA of cluster %s, but your credential is for cluster %s, so your credential file was not changed", file, cluster, own[0].ClusterID)
	}
	return refreshCredential(cmd, bundle)
}

// readCA returns a file of CA certificates, and the ID of their cluster.
func readCA(file string) (bundle []byte, cluster string, err error) {
	if bundle, err = textfile.Read(file, textfile.MaxSize); err != nil {
		return nil, "", api.Errorf(api.CodeInvalid, "cannot read the CA certificate file given with --ca: %v", err)
	}
	authorities, err := pki.Bundle(bundle)
	if err != nil {
		return nil, "", api.Errorf(api.CodeInvalid, "%s: %v", file, err).WithHint("pass identity/ca.pem from the data directory of a node")
	}
	return bundle, authorities[0].ClusterID, nil
}
