package cli

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"redflag/api"
	"redflag/internal/oidc/issuer"
	"redflag/node/identity"
)

// runnerAddress is the variable in which the runner of GitHub Actions says where a job gets tokens.
const runnerAddress = "ACTIONS_ID_TOKEN_REQUEST_URL"

// SignInAsJob signs in with the token of the job that runs this process.
func SignInAsJob(ctx context.Context, client *api.Client, at *identity.SignIn) (api.Whoami, error) {
	key := api.NewOperatorKey(at.Cluster, "")
	if at.Kind == api.ProviderUnbound {
		token := strings.TrimSpace(os.Getenv("REDFLAG_ID_TOKEN"))
		if token == "" {
			return api.Whoami{}, api.Errorf(api.CodeUnauthenticated, "the job cannot sign in, because the environment variable REDFLAG_ID_TOKEN is not set").
				WithHint("in the GitLab job, define REDFLAG_ID_TOKEN under id_tokens, with the audience %s", at.Cluster)
		}
		return RegisterSession(ctx, client, at, key, token)
	}
	token, err := jobToken(ctx, api.KeyBinding(at.Cluster, key.Public()))
	if err != nil {
		return api.Whoami{}, err
	}
	return RegisterSession(ctx, client, at, key, token)
}

// jobToken requests a token for an audience from the runner of GitHub Actions.
func jobToken(ctx context.Context, audience string) (string, error) {
	address, err := url.Parse(os.Getenv(runnerAddress))
	if err != nil || address.Host == "" {
		return "", api.Errorf(api.CodeUnauthenticated, "cannot sign in: the credential file is for GitHub Actions, but this is not a GitHub Actions job, or the job may not request an ID token").WithHint(`in the workflow file, give the job "permissions: id-token: write"`)
	}
	query := address.Query()
	query.Set("audience", audience)
	address.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil) //nolint:gosec // the runner of this job names the address
	if err != nil {
		return "", fmt.Errorf("cannot request the job's ID token: %w", err)
	}
	req.Header.Set("Authorization", "Bearer "+os.Getenv("ACTIONS_ID_TOKEN_REQUEST_TOKEN"))
	var answer struct{ Value string }
	if err := issuer.Fetch(req, &answer); err != nil {
		return "", api.Errorf(api.CodeUnavailable, "the GitHub Actions runner did not return an ID token: %v", err).WithHint("run the job again")
	}
	return answer.Value, nil
}
