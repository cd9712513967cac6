package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/durable"
	"redflag/node/identity"
)

// Session is the key that redflag login has registered. It is kept in the user's cache, so that the credential file
// has no secret, and many people can share it.
type Session struct {
	Key     *api.OperatorKey `json:"key"`
	Expires time.Time        `json:"expires"`
	// Subject identifies the person at the provider.
	Subject string `json:"subject"`
}

func sessionFile(at *identity.SignIn) (string, error) {
	if !api.ValidID(at.Cluster) || !api.ValidID(at.Provider) {
		return "", api.Errorf(api.CodeInvalid, "the credential file names no cluster or no provider").WithHint("use an unchanged copy of the file from redflag provider set --out")
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "there is no place for the session: %v", err).WithHint("set XDG_CACHE_HOME to a private directory")
	}
	return filepath.Join(dir, "redflag", "session-"+at.Cluster+"-"+at.Provider+".json"), nil
}

// ReadSession returns the session at a provider, or an error with CodeUnauthenticated if there is none or it has ended.
func ReadSession(at *identity.SignIn) (s Session, err error) {
	path, err := sessionFile(at)
	if err != nil {
		return s, err
	}
	b, err := durable.ReadFile(path, 64<<10)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return s, fmt.Errorf("read session: %w", err)
	case json.Unmarshal(b, &s) != nil || s.Key == nil:
		return s, api.Errorf(api.CodeUnauthenticated, "you are not signed in at %s", at.Provider).WithHint("redflag login")
	case time.Now().After(s.Expires):
		return s, api.Errorf(api.CodeUnauthenticated, "your session at %s ended at %s", at.Provider, Stamp(s.Expires)).WithHint("redflag login")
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
		return fmt.Errorf("save session: %w", err)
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
