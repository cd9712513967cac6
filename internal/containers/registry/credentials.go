package registry

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"

	"redflag/api"
	"redflag/internal/base/textfile"
)

// Login is a user with a password, or a token. The zero value is anonymous.
type Login = authn.AuthConfig

// Credentials finds the login for a repository.
type Credentials func(registry, repository string) Login

// Logins maps a registry, or a registry plus a prefix of repository names, to a login.
type Logins map[string]Login

// ReadLogins reads a file that docker login or podman login has written. It leaves out entries whose
// password is kept by a credential helper.
func ReadLogins(file string) (Logins, error) {
	var config struct {
		Auths map[string]Login `json:"auths"`
	}
	b, err := textfile.Read(file, maxConfig)
	if err == nil {
		err = json.Unmarshal(b, &config)
	}
	if err != nil {
		return nil, fmt.Errorf("read credentials: %w", err)
	}
	logins := Logins{}
	for scope, login := range config.Auths {
		if _, address, isURL := strings.Cut(scope, "://"); isURL { // such as https://index.docker.io/v1/
			scope, _, _ = strings.Cut(address, "/")
		}
		if login.Password+login.IdentityToken+login.RegistryToken != "" {
			logins[api.Registry(scope)] = login
		}
	}
	return logins, nil
}

// Find returns the login with the longest name that covers a repository.
func (l Logins) Find(registry, repository string) Login {
	for scope := registry + "/" + repository; strings.Contains(scope, "/") && scope != "/"; scope = path.Dir(scope) {
		if login, ok := l[scope]; ok {
			return login
		}
	}
	return l[registry]
}

// HasLogin reports whether the client has credentials of its own for the repository of an object.
func (c *Client) HasLogin(o api.ImageObject) bool { return c.credentials(o) != Login{} }

func (c *Client) credentials(o api.ImageObject) Login {
	if c.Credentials == nil {
		return Login{}
	}
	return c.Credentials(o.Registry, o.Repository)
}

// login returns the client's own credentials, or else the token of the context.
func (c *Client) login(ctx context.Context, o api.ImageObject) Login {
	if login := c.credentials(o); login != (Login{}) {
		return login
	}
	if encoded, ok := strings.CutPrefix(TokenOf(ctx), basicPrefix); ok {
		pair, _ := base64.StdEncoding.DecodeString(encoded) // the registry rejects a malformed login
		user, password, _ := strings.Cut(string(pair), ":")
		return Login{Username: user, Password: password}
	}
	return Login{RegistryToken: TokenOf(ctx)}
}

func authenticator(login Login) authn.Authenticator {
	if login == (Login{}) {
		return authn.Anonymous
	}
	return authn.FromConfig(login)
}

// loginKey returns a cache key for a repository and a login, so that a new password takes effect immediately.
func loginKey(o api.ImageObject, login Login) string {
	return fmt.Sprintf("%s/%s %x", o.Registry, o.Repository, sha256.Sum256(fmt.Appendf(nil, "%q", login)))
}
