package ceremony

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/trust"
	"redflag/trust/signing"
)

// caPatience is how long the ceremony waits for the members to confirm a new CA. The leader
// continues the rotation after the ceremony stops waiting.
const caPatience = time.Minute

// Stolen removes a stolen node and replaces every key that it could decrypt. The cluster knows
// what is left to do, so the ceremony can be interrupted and repeated, even by another operator.
type Stolen struct {
	Client *api.Client
	Node   string
	Since  time.Time // earliest possible time of the theft; zero means the node's start
	// Keys holds the directory of this machine's signing keys, and the options for encrypting new keys.
	Keys Keys
	// OpenKeys opens the signing keys of this machine.
	OpenKeys func() (*signing.Repository, error)
	// RenewCredential adds the CAs of a bundle to the operator's credential.
	RenewCredential func(bundle []byte) error
	// Tell is called after each step.
	Tell func(Step)
	// Wait is called when the set of members that the CA rotation waits for changes.
	Wait func(members []string)

	theft api.Theft
}

// Step is the outcome of one step of a ceremony.
type Step struct {
	Done string   // what was done, if the step succeeded
	Left string   // what could not be done, and why
	Next []string // what the operator should do next
	// Staged is metadata that waits for signatures. Sent is metadata that the cluster has accepted.
	Staged *Result
}

// Run returns what the thief may have created, changed or read, and what is left to do.
func (s *Stolen) Run(ctx context.Context) (api.Theft, error) {
	s.theft = api.Theft{Node: s.Node}
	if err := s.remove(ctx); err != nil {
		return s.theft, err
	}
	for _, step := range []struct {
		key  api.TheftKey
		done string
		run  func(context.Context) error
	}{
		{api.TheftSealingKey, "the sealing key is new", s.rotateSealingKey},
		{api.TheftOnlineKey, "the online key is new", s.rotateOnlineKey},
		{api.TheftCA, "the CA and all certificates are new", s.rotateCA},
	} {
		if slices.Contains(s.theft.Left, step.key) {
			if err := step.run(ctx); err != nil {
				return s.theft, err
			}
			if err := s.refresh(ctx); err != nil {
				return s.theft, err
			}
		}
		if !slices.Contains(s.theft.Left, step.key) {
			s.Tell(Step{Done: step.done})
		}
	}
	return s.theft, nil
}

func (s *Stolen) path() string { return "/v1/nodes/" + url.PathEscape(s.Node) }

func (s *Stolen) refresh(ctx context.Context) error {
	var theft api.Theft
	err := s.Client.Do(ctx, http.MethodGet, s.path()+"/theft", nil, &theft)
	if err == nil {
		s.theft = theft
	}
	return err
}

func (s *Stolen) remove(ctx context.Context) error {
	q := url.Values{"stolen": {"true"}}
	if !s.Since.IsZero() {
		q.Set("since", s.Since.UTC().Format(time.RFC3339))
	}
	removed := s.Client.Do(api.WithCorrelation(ctx, ""), http.MethodDelete, s.path()+"?"+q.Encode(), nil, nil)
	if removed != nil && api.CodeOf(removed) != api.CodeNotFound { // an earlier run has removed it
		return removed
	}
	err := s.refresh(ctx)
	if api.CodeOf(err) == api.CodeNotFound && removed != nil {
		return removed
	}
	if err != nil {
		return err
	}
	s.Tell(Step{Done: fmt.Sprintf("node %s is removed, and its key is revoked", s.Node)})
	return nil
}

func (s *Stolen) rotateSealingKey(ctx context.Context) error {
	return s.Client.Do(api.WithCorrelation(ctx, ""), http.MethodPost, "/v1/sealing-key/rotate", nil, nil)
}

// rotateOnlineKey creates the next online key, and uses this machine's root keys to sign a root that
// names it. If the machine has no root keys, or too few, it tells the operator how to continue.
func (s *Stolen) rotateOnlineKey(ctx context.Context) error {
	const elsewhere = "on a machine with a root key: redflag keys rotate online"
	repo, err := s.OpenKeys()
	if err != nil {
		s.Tell(Step{Left: fmt.Sprintf("the online key. No signing keys can be used here: %v", err), Next: []string{elsewhere}})
		return nil
	}
	keys := s.Keys
	keys.Client, keys.Repo = s.Client, repo
	dir := signing.StagedDir(keys.Dir)
	staged, err := signing.ReadStaged(dir)
	if err != nil {
		return err
	}
	if !staged.Empty() {
		finished, err := s.finish(ctx, &keys, staged, dir)
		if err != nil || !finished || !slices.Contains(s.theft.Left, api.TheftOnlineKey) {
			return err
		}
	}
	if mine, err := keys.Held(roleRoot); err != nil || len(mine) == 0 {
		s.Tell(Step{Left: fmt.Sprintf("the online key. There is no root key in %s.", keys.Dir), Next: []string{elsewhere}})
		return nil //nolint:nilerr // damaged metadata has no keys either
	}
	if err := keys.Sync(ctx); err != nil {
		return err
	}
	r, err := keys.Rotate(ctx, RoleOnline)
	if err == nil {
		s.Tell(Step{Staged: &r})
	}
	return err
}

// finish sends metadata that an interrupted ceremony has left behind, if enough keys have signed it.
// It reports whether no staged metadata is left.
func (s *Stolen) finish(ctx context.Context, keys *Keys, staged signing.Staged, dir string) (bool, error) {
	if err := keys.Sync(ctx); err != nil {
		return false, err
	}
	if staged.Root != nil {
		theirs, err := trust.RootVersion(staged.Root)
		if err != nil {
			return false, err
		}
		current, err := trust.RootVersion(keys.Repo.Root())
		if err != nil {
			return false, err
		}
		if theirs <= current { // the cluster has already accepted this root, or another one
			return true, signing.RemoveStaged(dir)
		}
	}
	r, err := Standing(keys.Repo, staged, dir)
	if err != nil {
		return false, err
	}
	if !r.Complete() {
		s.Tell(Step{Left: fmt.Sprintf("the online key. Signed metadata waits in %s.", dir), Staged: &r})
		return false, nil
	}
	if r, err = keys.Push(ctx, staged, dir); err != nil {
		return false, err
	}
	s.Tell(Step{Staged: &r})
	return true, s.refresh(ctx)
}

// rotateCA replaces the CA. If the theft happened during a rotation, the thief has the key of the
// next CA too, and rotateCA replaces that as well.
func (s *Stolen) rotateCA(ctx context.Context) error {
	var told []string
	for end := time.Now().Add(caPatience); ; {
		var status api.CAStatus
		if err := s.Client.Do(ctx, http.MethodGet, "/v1/ca", nil, &status); err != nil {
			return err
		}
		if err := s.RenewCredential(status.Bundle); err != nil {
			return err
		}
		if err := s.refresh(ctx); err != nil || !slices.Contains(s.theft.Left, api.TheftCA) {
			return err
		}
		switch {
		case status.Stage == api.CASteady:
			err := s.Client.Do(api.WithCorrelation(ctx, ""), http.MethodPost, "/v1/ca/rotate", nil, nil)
			if err != nil && api.CodeOf(err) != api.CodeConflict { // another operator has started it
				return err
			}
		case time.Now().After(end):
			s.Tell(Step{Left: fmt.Sprintf("the CA. Its rotation waits for %s, and continues without you.", strings.Join(status.Waiting, " ")), Next: []string{
				"redflag agents revoke, or redflag nodes remove, for members that are gone",
				"redflag ca status, at least once, so that your credential has the new CA",
			}})
			return nil
		case len(status.Waiting) > 0 && !slices.Equal(status.Waiting, told):
			told = status.Waiting
			s.Wait(told)
		}
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
