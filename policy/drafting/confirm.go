package drafting

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources"
)

// originTime is how long a package source may take to confirm its index.
const originTime = 15 * time.Second

var (
	errOtherIndex  = errors.New("the source itself has a different index from the one the node sent: try again in a few minutes, and if this persists, check the node")
	errUnconfirmed = errors.New("this computer neither has its key nor reaches it: name the key with --keyring")
)

// Source is a package source and the signer of its index.
type Source struct {
	URL string `json:"url"`
	// Key is the fingerprint of the key, or "" if the index is unsigned.
	Key string `json:"key,omitempty"`
	// Signer is the name in the key, if this machine has the key and the signature is valid.
	// Machines check the signature in any case, with their own keys.
	Signer string `json:"signer,omitempty"`
	// Confirmed is true if Signer or the source itself vouches for the index, not just a node.
	Confirmed bool `json:"confirmed"`
}

// checkSources keeps the indexes of a set that pass checkSource, and returns an error if none does.
func (a *Approval) checkSources(ctx context.Context, set *api.PatchSet) (good []Source, err error) {
	keys, err := sources.ReadKeys(a.Keyrings)
	if err != nil {
		return nil, err
	}
	indexes := set.Indexes
	found, problems := make([]Source, len(indexes)), make([]error, len(indexes))
	var work sync.WaitGroup
	for i := range indexes {
		work.Go(func() { found[i], problems[i] = a.checkSource(ctx, &indexes[i], keys) })
	}
	work.Wait()
	set.Indexes = nil
	for i, s := range found {
		if problems[i] != nil {
			set.Skipped = append(set.Skipped, api.SkippedSource{URL: s.URL, Reason: problems[i].Error()})
			continue
		}
		good, set.Indexes = append(good, s), append(set.Indexes, indexes[i])
	}
	if len(good) == 0 {
		return nil, api.Errorf(api.CodeUnavailable, "no repository can be approved: %s: %v", found[0].URL, problems[0])
	}
	return good, ctx.Err()
}

// checkSource looks for proof that an index comes from the source and was not made up by the node: a
// signature with a known key, or else the same file at the source itself.
func (a *Approval) checkSource(ctx context.Context, index *api.FrozenIndex, keys sources.Keys) (Source, error) {
	s, err := a.signerOf(index, keys)
	if s.Confirmed = s.Signer != ""; err != nil || s.Confirmed {
		return s, err
	}
	sum, answered := a.askOrigin(ctx, index.Content)
	switch {
	case answered && sum != index.SHA256:
		return s, errOtherIndex
	case !answered && a.ConfirmedOnly:
		return s, errUnconfirmed
	}
	s.Confirmed = answered
	return s, nil
}

// signerOf returns the signer of an index, and an error if the signature is invalid.
func (a *Approval) signerOf(index *api.FrozenIndex, keys sources.Keys) (Source, error) {
	url := index.Origins[0]
	signer, err := sources.OfIndex(url).Signer(index, a.open, keys)
	return Source{URL: url, Key: signer.Key, Signer: signer.Name}, err
}

// askOrigin returns the SHA-256 of the index that a package source has now, "" if it has none.
func (a *Approval) askOrigin(ctx context.Context, index api.Content) (sum string, answered bool) {
	if i := slices.IndexFunc(a.supplied, func(c api.Content) bool { return c.Origins[0] == index.Origins[0] }); i >= 0 {
		return a.supplied[i].SHA256, true
	}
	ctx, cancel := context.WithTimeout(ctx, originTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, index.Origins[0], nil)
	if err != nil || !strings.HasSuffix(req.URL.Path, sources.OfIndex(req.URL.Path).Index) {
		return "", true // the node must not make this computer request anything else
	}
	if a.Origins == nil {
		return "", false
	}
	req.Header.Set("Cache-Control", "max-age=0")
	resp, err := a.Origins.Do(req)
	if err != nil {
		return "", false
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return "", resp.StatusCode == http.StatusNotFound
	}
	hash := sha256.New()
	_, err = io.Copy(hash, io.LimitReader(resp.Body, index.Size+1))
	return hex.EncodeToString(hash.Sum(nil)), err == nil
}
