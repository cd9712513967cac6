package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/oidc/idtoken"
	"redflag/node/identity"
)

// Session is the key that redflag login has registered. It is kept in the user's cache, so that the credential file
// has no secret, and many people can share it.
type Session struct {
	Key     *api.OperatorKey `json:"key"`
	Expires time.Time        `json:"expires"`
	// RenewAt is when a job signs in again, by the clock of this machine.
	RenewAt time.Time `json:"renew_at,omitzero"`
	// Subject identifies the person at the provider.
	Subject string `json:"subject"`
}

func (s *Session) ended() bool { return time.Now().After(s.Expires) }

func sessionFile(at *identity.SignIn) (string, error) {
	if !api.ValidID(at.Cluster) || !api.ValidID(at.Provider) {
		return "", api.Errorf(api.CodeInvalid, "the credential file does not name a cluster and an identity provider").WithHint("use an unchanged copy of the file from redflag provider set --out")
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "there is no directory in which to save your login session: %v", err).WithHint("set XDG_CACHE_HOME to a private directory")
	}
	return filepath.Join(dir, "redflag", "session-"+at.Cluster+"-"+at.Provider+".json"), nil
}

// ReadSession returns the session at a provider, or an error with CodeUnauthenticated if there is none or it has ended
// and cannot be renewed.
func ReadSession(at *identity.SignIn) (s Session, err error) {
	path, err := sessionFile(at)
	if err != nil {
		return s, err
	}
	b, err := durable.ReadFile(path, 64<<10)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return s, fmt.Errorf("cannot read your saved login session: %w", err)
	case json.Unmarshal(b, &s) != nil || s.Key == nil:
		return s, api.Errorf(api.CodeUnauthenticated, "you are not signed in at the identity provider \"%s\"", at.Provider).WithHint("to sign in, run redflag login")
	case s.ended() && at.Kind == api.ProviderUnbound:
		return s, api.Errorf(api.CodeUnauthenticated, "the job's session with the identity provider \"%s\" ended at %s", at.Provider, Stamp(s.Expires)).
			WithHint("a CI job of this kind cannot renew its session, so move redflag login to after the job's slow steps; or give the job a second ID token, and repeat redflag login with that token in REDFLAG_ID_TOKEN")
	case s.ended() && !renewable(at):
		return s, api.Errorf(api.CodeUnauthenticated, "your session with the identity provider \"%s\" ended at %s", at.Provider, Stamp(s.Expires)).WithHint("to sign in again, run redflag login")
	}
	return s, nil
}

// WriteSession replaces the session at a provider.
func WriteSession(at *identity.SignIn, s Session) error {
	path, err := sessionFile(at)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return fmt.Errorf("cannot save your login session: %w", err)
	}
	return durable.WriteJSON(path, s)
}

// ForgetSession deletes the key of the session at a provider, if there is one.
func ForgetSession(at *identity.SignIn) error {
	path, err := sessionFile(at)
	if err == nil {
		err = os.Remove(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RegisterSession sends an ID token with the key that it was issued for, and saves the session.
func RegisterSession(ctx context.Context, client *api.Client, at *identity.SignIn, key api.OperatorKey, text string) (self api.Whoami, _ error) {
	token, err := idtoken.Parse(text)
	if err != nil {
		return self, api.Errorf(api.CodeUnauthenticated, "%v", err).WithHint("show this to the admin of the identity provider %s", at.Provider)
	}
	req := api.SignInRequest{Provider: at.Provider, Token: text, PublicKey: key.Public()}
	if err := client.Do(api.WithCorrelation(ctx, ""), http.MethodPost, "/v1/sign-in", req, &self); err != nil {
		return self, err
	}
	if !api.ValidID(self.ID) || !strings.HasSuffix(self.ID, "+"+token.ID()) {
		return self, api.Errorf(api.CodeDenied, "you are not signed in: the node answered with the session %.200q, which is not the one that you asked for, so the node may be faulty or compromised", self.ID).
			WithHint("tell an admin, and sign in through another node: redflag login --server URL")
	}
	key.Operator = self.ID
	renewAt := time.Now().Add(self.ExpiresAt.Sub(self.CreatedAt) * 3 / 4)
	return self, WriteSession(at, Session{Key: &key, Expires: self.ExpiresAt, RenewAt: renewAt, Subject: token.Subject()})
}
