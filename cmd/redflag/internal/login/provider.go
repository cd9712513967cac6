package login

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/oidc/issuer"
	"redflag/node/identity"
)

func newProviderCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "provider",
		Short:   "Set up single sign-on (SSO) with OpenID Connect",
		Example: "  redflag provider list",
	}
	cli.AddClientFlags(cmd)
	list := &cobra.Command{
		Use: "list", Short: "List the identity providers, with their rules and witnesses", Example: "  redflag provider list --json", Args: cli.ExactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return cli.ShowList(cmd, "/v1/providers", func(all []api.ProviderStatus) error { return printProviders(cmd, all) })
		},
	}
	cli.AddJSONFlag(cli.WithLimit(list))
	cmd.AddCommand(newProviderSet(), list, &cobra.Command{
		Use: "remove NAME", Short: "Remove an identity provider, and end its sessions", Example: "  redflag provider remove company", Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Do(cmd, http.MethodDelete, "/v1/providers/"+url.PathEscape(args[0]), nil, nil); err != nil {
				return err
			}
			return cli.Printf(cmd, "the identity provider \"%s\" is removed, and its sessions have ended\n", args[0])
		},
	})
	return cmd
}

// providerFlags are the flags of provider set.
type providerFlags struct {
	api.Provider
	rules         []string
	session       time.Duration
	jobs, unbound bool
	secret, out   string
	caFile        string
	defaultScopes bool
}

func newProviderSet() *cobra.Command {
	var p providerFlags
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or replace an identity provider (admins with a key only)",
		Long: `Create or replace an identity provider. Each call needs all flags, so keep them in a file for
--config.

At the identity provider, register a client without a secret for the addresses
` + returnURL + ` and ` + spareURL + `.
The command fetches the issuer's keys, and writes a credential file for everybody who runs
redflag login. The file has no secret, unless you pass --client-secret.

The first --rule that matches a token gives the role, and later ones with that role add their scopes.
A value can end with *. A change of the rules ends the sessions whose access it changes.
The --witness nodes follow the issuer when it changes its keys. Two must agree, so name three.
A cluster of one node needs --single-witness. The command waits for the witnesses, and warns of
each that cannot fetch the keys. Without witnesses, repeat it after each change of the keys.`,
		Example: `  redflag provider set company --issuer https://login.example.org --client-id redflag --witness eu1 --witness us1 \
      --rule "admin if groups=it-admins" --rule "operator in region:eu-west if groups=it-europe" --out company.json
  redflag provider set github --issuer https://token.actions.githubusercontent.com --jobs --witness eu1 --witness us1 \
      --rule "operator if repository_id=1234 and ref=refs/heads/main and event_name=push" --out github.json`,
		Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			p.Name = args[0]
			return p.set(cmd)
		},
	}
	f := cmd.Flags()
	f.StringVar(&p.Issuer, "issuer", "", "issuer URL of the identity provider, exactly as in the iss claim of its tokens")
	f.StringVar(&p.caFile, "issuer-ca", "", "PEM file with the private CA of the issuer's HTTPS certificate")
	f.StringVar(&p.ClientID, "client-id", "", "ID of the client that you registered at the identity provider for redflag login; do not use that client for any other application")
	f.StringArrayVar(&p.rules, "rule", nil, `who gets which role, as "ROLE [in SCOPE] if CLAIM=VALUE [and CLAIM=VALUE]"; may be repeated`)
	f.StringSliceVar(&p.Witnesses, "witness", nil, "node that fetches the issuer's new signing keys for the cluster, and so must be able to reach the issuer; may be repeated")
	f.StringVar(&p.out, "out", "", "where to write the credential file that users need for redflag login")
	f.DurationVar(&p.session, "session", 0, "how long a sign-in lasts (default 8h, at most 24h; for jobs 1h)")
	f.StringVar(&p.ViewerClientID, "viewer-client-id", "", "ID of a second client at the identity provider, for read-only sign-in to the dashboard that the nodes serve")
	f.StringSliceVar(&p.Scopes, "oauth-scope", nil, "OAuth scopes to request besides openid (default: profile, email, and each claim in a --rule that the issuer also offers as a scope)")
	f.StringVar(&p.secret, "client-secret", "", "client secret, if the identity provider requires one, as Google does; it is written to the --out file, where every user of that file can read it")
	f.BoolVar(&p.SingleWitness, "single-witness", false, "accept the issuer's signing keys from a single --witness node, instead of requiring two to agree; whoever steals that node can sign in as anybody")
	f.BoolVar(&p.jobs, "jobs", false, "use this identity provider to sign in GitHub Actions jobs instead of people")
	f.BoolVar(&p.unbound, "unbound", false, "use this identity provider to sign in GitLab CI jobs; this is less safe than --jobs, because a stolen node that receives a job's ID token can act as that job")
	cli.AddJSONFlag(cmd)
	return cmd
}

func (p *providerFlags) set(cmd *cobra.Command) error {
	if err := cmp.Or(p.complete(), p.readCA(), p.checkOut()); err != nil {
		return err
	}
	client, err := cli.Connect(cmd)
	if err != nil {
		return err
	}
	cred, err := cli.Sharable(cmd)
	if err != nil {
		return err
	}
	if client.Key == nil {
		return api.Errorf(api.CodeDenied, "the identity provider was not saved: you are using an API token, but this command needs an admin with a key in a credential file").
			WithHint("replace your API token with a key: redflag operator upgrade")
	}
	if err := p.fetch(cmd); err != nil {
		return err
	}
	var set api.ProviderStatus
	if err := client.Do(api.WithCorrelation(cmd.Context(), ""), http.MethodPut, "/v1/providers/"+p.Name, p.Provider, &set); err != nil {
		return err
	}
	if len(p.Witnesses) < 2 && !p.SingleWitness {
		cli.Warn(cmd, "the identity provider is saved, but whenever it changes its public keys, sign-ins will fail until you repeat this command. "+
			"To fetch new keys automatically, the cluster needs at least two nodes named with --witness", witnessAdvice(cmd.Context(), client))
	}
	if p.out != "" {
		cred.SignIn = &identity.SignIn{
			Cluster: client.Key.Cluster, Provider: p.Name, Kind: p.Kind, Issuer: p.Issuer, ClientID: p.ClientID, ClientSecret: p.secret, Scopes: p.Scopes,
			Claims: issuer.ClaimsOf(p.Rules), IssuerCA: p.IssuerCA,
		}
		if err := cli.WriteCredential(p.out, cred); err != nil {
			return fmt.Errorf("the identity provider is set, but the sign-in file %s could not be written: %w\n  next: repeat the command with another --out", p.out, err)
		}
	}
	return cli.Print(cmd, set, func(api.ProviderStatus) error { return p.printSet(cmd, client.Key.Cluster) })
}

// complete makes a provider of the flags, and checks all that needs no answer of the issuer.
func (p *providerFlags) complete() error {
	if p.Issuer == "" {
		return cli.Usagef("missing --issuer\n  next: pass the identity provider's issuer URL, such as https://login.example.org/realms/staff")
	}
	p.Kind, p.Session = api.ProviderJobs, api.Duration(cmp.Or(p.session, time.Hour))
	switch {
	case p.unbound:
		p.Kind = api.ProviderUnbound
	case !p.jobs:
		p.Kind, p.Session = api.ProviderPeople, api.Duration(cmp.Or(p.session, 8*time.Hour))
		p.defaultScopes = len(p.Scopes) == 0
		if p.defaultScopes {
			p.Scopes = []string{"profile", "email"}
		}
		p.Scopes = append([]string{"openid"}, slices.DeleteFunc(p.Scopes, func(s string) bool { return s == "openid" })...)
	}
	for _, text := range p.rules {
		rule, err := parseRule(text)
		if err != nil {
			return err
		}
		p.Rules = append(p.Rules, rule)
	}
	draft := p.Provider
	if draft.Keys = []api.IssuerKey{{}}; draft.ViewerClientID != "" {
		draft.AuthURL = draft.Issuer
	}
	return draft.Validate()
}

// checkOut refuses to replace any file but an earlier one for signing in.
func (p *providerFlags) checkOut() error {
	if p.out != "" && p.ClientID == "" && p.ViewerClientID != "" {
		return cli.Usagef("nothing was changed: --out requires --client-id. Viewers (--viewer-client-id) sign in on a node's dashboard, and need no file\n  next: remove --out, or add --client-id")
	}
	if _, err := os.Lstat(p.out); p.out == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if have, err := cli.ReadCredential(p.out); err != nil || have.SignIn == nil || have.Key != nil {
		return api.Errorf(api.CodeConflict, "nothing was changed: %s already exists, and is not a sign-in file", p.out).WithHint("choose another file name for --out; this command overwrites only its own sign-in files")
	}
	return nil
}

func (p *providerFlags) printSet(cmd *cobra.Command, cluster string) error {
	text := fmt.Sprintf("the identity provider %s is set, with %s; fetched %s from the issuer\n", p.Name, cli.Counted(len(p.Rules), "rule"), cli.Counted(len(p.Keys), "key"))
	if p.Kind == api.ProviderUnbound {
		text += "in your CI configuration, the audience of the jobs' tokens must be " + cluster + "\n"
	}
	switch {
	case p.TokenURL != "":
		text += "check at the identity provider: for viewers to sign in, the client \"" + p.ViewerClientID + "\" must allow the code flow with PKCE and no client secret, and must accept the nodes' dashboard addresses as web origins (CORS)\n"
	case p.ViewerClientID != "":
		text += "check at the identity provider: for viewers to sign in, the client \"" + p.ViewerClientID + "\" must allow the implicit flow\n"
	}
	if p.out != "" {
		sharing := "has no secret and can be shared"
		if p.secret != "" {
			sharing = "contains the client secret, so give it only to the people who may sign in"
		}
		text += fmt.Sprintf("wrote %s, which %s\n  next: to sign in, run redflag login --credential %[1]s\n", p.out, sharing)
	}
	return cli.Printf(cmd, "%s", text)
}

func printProviders(cmd *cobra.Command, all []api.ProviderStatus) error {
	if len(all) == 0 {
		return cli.Printf(cmd, "There are no identity providers. To add one: redflag provider set --help\n")
	}
	out := cmd.OutOrStdout()
	for _, p := range all {
		fmt.Fprintf(out, "%s  %s  for %s, sessions of %s\n", cli.Plain(p.Name), cli.Plain(p.Issuer), cli.Plain(p.Kind), p.Session)
		var details []string
		for _, rule := range p.Rules {
			details = append(details, "rule: "+ruleText(rule))
		}
		details = append(details, "keys: "+cmp.Or(strings.Join(p.Accepted, " "), "none, so nobody can sign in; repeat redflag provider set"))
		for _, node := range p.Witnesses {
			switch at, member := p.Stated[node]; {
			case !member:
				details = append(details, "witness "+node+" is no longer a node: repeat redflag provider set with another node as --witness")
			case at.IsZero():
				details = append(details, "witness "+node+" has not fetched the identity provider's public keys yet; if that does not change, see redflag logs --node "+node)
			default:
				details = append(details, "witness "+node+" has reported the identity provider's public keys at "+cli.Stamp(at))
			}
		}
		cli.PrintIndented(out, details)
	}
	return nil
}
