package publish

import (
	"context"
	"encoding/hex"
	"net/http"
	"net/url"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/pki"
	"redflag/trust/signing"
)

// Token creates a registration token and pins the operator's own root in it,
// from the signing keys in dir. Only if there are none does it pin the root that
// the server names.
func Token(ctx context.Context, client *api.Client, req api.CreateTokenRequest, dir string) (string, api.CreateTokenResponse, error) {
	var resp api.CreateTokenResponse
	if err := client.Do(ctx, http.MethodPost, "/v1/tokens", req, &resp); err != nil {
		return "", resp, err
	}
	pin, err := rootToPin(req.Kind, hex.EncodeToString(resp.RootHash), dir)
	if err != nil {
		// Nobody gets the secret, so the token should not be listed as valid.
		_ = client.Do(ctx, http.MethodDelete, "/v1/tokens/"+url.PathEscape(resp.Token.ID), nil, nil)
		return "", resp, err
	}
	resp.Contact.AgentID = req.Replaces // a stolen node must not choose whose name a machine gets
	t := pki.RegistrationToken{ID: resp.Token.ID, Secret: resp.Secret, CA: resp.Authority, RootHash: pin}
	return t.Encode(), resp, nil
}

// rootToPin returns the root hash to pin in a token. pin is the hash that the cluster reported; if dir
// contains keys, their root must match it.
func rootToPin(kind api.TokenKind, pin, dir string) (string, error) {
	if repo, err := signing.Open(dir, signing.Options{}); err == nil {
		own := trust.RootHash(repo.First())
		if pin != "" && pin != own {
			return "", api.Errorf(api.CodeConflict, "the cluster trusts other signing keys than those in %s", dir).
				WithHint("pass the keys of this cluster with --keys; if these are the right ones, do not trust the node")
		}
		pin = own
	}
	if kind == api.TokenAgent && pin == "" {
		return "", api.Errorf(api.CodeConflict, "there are no signing keys yet that the token could tell machines to trust").
			WithHint("create signing keys first: redflag keys init")
	}
	return pin, nil
}
