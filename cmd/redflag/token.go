package main

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/publish"
)

func newTokenCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "token",
		GroupID: "trust",
		Short:   "Create, list and revoke registration tokens",
		Example: "  redflag token create --seats 100 --label site=berlin",
	}
	addClientFlags(cmd)
	cmd.AddCommand(newTokenCreate(), newTokenList(), &cobra.Command{
		Use:     "revoke ID",
		Short:   "Revoke a token; agents and nodes that enrolled with it stay enrolled",
		Example: "  redflag token revoke t-9F3K",
		Args:    exactArgs("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			if err := client.Do(cmd.Context(), http.MethodDelete, "/v1/tokens/"+url.PathEscape(args[0]), nil, nil); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "token %s is revoked\n", args[0])
			return err
		},
	})
	return cmd
}

func newTokenCreate() *cobra.Command {
	var keys string
	var ttl time.Duration
	var req api.CreateTokenRequest
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a token that agents or nodes enrol with; it is shown only once",
		Long: `Create a token that agents or nodes enrol with; it is shown only once.

The token contains the public key of the cluster's CA and, for agents, the hash of the
operator's root metadata. With these an agent or node verifies the cluster when it
enrols.

A machine gets the labels of its token, and cannot choose others, since selectors, settings
and pools go by them. With --allow-label KEY it can choose the value of KEY itself
(redflag agent --label KEY=VALUE). --region and --id-prefix limit where, and under which
names, machines can enrol.`,
		Example: `  redflag token create --seats 100 --ttl 72h --label site=berlin
  redflag token create --seats 40 --region eu --id-prefix kiosk- --allow-label hardware
  redflag token create --kind node`,
		Args: exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			req.TTL = api.Duration(ttl)
			token, resp, err := publish.Token(api.WithCorrelation(cmd.Context(), ""), client, req, keys)
			if err != nil {
				return err
			}
			if wantsJSON(cmd) {
				return printJSON(cmd.OutOrStdout(), map[string]any{"token": token, "id": resp.Token.ID, "expires_at": resp.Token.ExpiresAt})
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s\n", token)
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar((*string)(&req.Kind), "kind", string(api.TokenAgent), "kind of member that can enrol: agent or node")
	f.IntVar(&req.Seats, "seats", 1, "number of agents or nodes that can enrol")
	f.DurationVar(&ttl, "ttl", 24*time.Hour, "lifetime of the token")
	f.StringToStringVar(&req.Labels, "label", nil, "label for the agents that enrol, KEY=VALUE; may be repeated")
	f.StringSliceVar(&req.AllowLabels, "allow-label", nil, "key of a label whose value the machine can choose; may be repeated")
	f.StringVar(&req.Region, "region", "", "the only region in which members can enrol (default any)")
	f.StringVar(&req.IDPrefix, "id-prefix", "", "text with which their ids must start (default any)")
	f.StringVar(&keys, "keys", defaultKeysDir(), "directory of the signing keys whose root the agents will trust")
	addJSONFlag(cmd)
	return cmd
}

func newTokenList() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List tokens",
		Example: "  redflag token list --json",
		Args:    exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := connect(cmd)
			if err != nil {
				return err
			}
			tokens, err := api.List[api.Token](cmd.Context(), client, "/v1/tokens", nil, limitOf(cmd))
			if err != nil {
				return err
			}
			if wantsJSON(cmd) {
				return printJSON(cmd.OutOrStdout(), tokens)
			}
			var rows [][]string
			for _, t := range tokens {
				rows = append(rows, []string{t.ID, string(t.Kind), fmt.Sprintf("%d of %d", t.Used, t.Seats), tokenState(t), stamp(t.ExpiresAt), orDash(labelText(t.Labels))})
			}
			return printTable(cmd.OutOrStdout(), "No tokens. Create one with: redflag token create",
				[]string{"TOKEN", "KIND", "SEATS", "STATE", "EXPIRES", "LABELS"}, rows)
		},
	}
	addJSONFlag(cmd)
	return withLimit(cmd)
}

func tokenState(t api.Token) string {
	switch {
	case t.Revoked:
		return "revoked"
	case time.Now().After(t.ExpiresAt):
		return "expired"
	case t.Used >= t.Seats:
		return "used up"
	}
	return "valid"
}
