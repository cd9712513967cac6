package login

import (
	"context"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/oidc/issuer"
)

// readCA takes only the certificates from --issuer-ca, because everybody can read a provider.
func (p *providerFlags) readCA() error {
	if p.caFile == "" {
		return nil
	}
	text, err := os.ReadFile(p.caFile)
	if err != nil {
		return fmt.Errorf("cannot read the --issuer-ca file: %w", err)
	}
	var certificates []byte
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, pem.EncodeToMemory(block)...)
		}
	}
	if len(certificates) == 0 {
		return api.Errorf(api.CodeInvalid, "the --issuer-ca file %s has no certificate", p.caFile).WithHint("pass a PEM file, which has a line with BEGIN CERTIFICATE")
	}
	p.IssuerCA = string(certificates)
	return nil
}

// fetch adds what the issuer says of itself, and warns of what cannot work there.
func (p *providerFlags) fetch(cmd *cobra.Command) error {
	described, err := issuer.Discover(cmd.Context(), p.Issuer, p.IssuerCA)
	if err != nil {
		return err
	}
	if p.ViewerClientID != "" {
		p.AuthURL = described.Endpoint().AuthURL
		if described.LacksImplicitFlow() {
			p.TokenURL = described.Endpoint().TokenURL
		}
	}
	for _, scope := range described.ScopesFor(issuer.ClaimsOf(p.Rules)) {
		if p.defaultScopes && !slices.Contains(p.Scopes, scope) {
			p.Scopes = append(p.Scopes, scope)
		}
	}
	obstacles := described.Obstacles(&p.Provider)
	for _, rule := range p.Rules {
		obstacles = append(obstacles, doubtfulValues(rule)...)
		if p.jobs && admitsPullRequests(rule) {
			obstacles = append(obstacles, fmt.Sprintf("a stranger's pull request can start a job that matches the rule %q, and that job could sign in to RedFlag. To prevent this, add event_name=push to the rule and repeat this command", ruleText(rule)))
		}
	}
	for _, obstacle := range obstacles {
		cli.PrintWarning(cmd, obstacle)
	}
	p.Keys, err = described.Keys(cmd.Context())
	if err != nil {
		return err
	}
	return p.Validate()
}

// witnessAdvice says how this cluster can follow an issuer's keys.
func witnessAdvice(ctx context.Context, client *api.Client) string {
	var nodes []api.Node
	err := client.Do(ctx, http.MethodGet, "/v1/nodes", nil, &nodes)
	if err == nil && len(nodes) == 1 {
		return "this cluster has one node, so repeat this command with --witness " + nodes[0].ID + " --single-witness; whoever steals that node can then sign in as anybody"
	}
	return "repeat this command with --witness for two nodes that can reach the identity provider, or for three so that one may be down"
}
