package zypper

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/local"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/agent/process"
	"redflag/agent/system"
	"redflag/internal/sources/repomd"
)

// indexTime limits the request for a repository's index.
const indexTime = time.Minute

// listKinds are the kinds of metadata that zypper fetches.
var listKinds = []string{repomd.KindPrimary, repomd.KindUpdateinfo, "susedata", "suseinfo", "deltainfo"}

// Refresh implements packages.Fetcher. zypper verifies each index as always, and takes the files that it names
// from its cache if their hashes are right.
func (m *Manager) Refresh(ctx context.Context, _, socket string) error {
	agent := local.New(socket)
	var problems []error
	for _, r := range rpm.Repositories(ctx, m.System, folders) {
		if len(r.Indexes) > 0 && system.PublicURL(r.Indexes[0]) == r.Indexes[0] {
			if err := m.fillCache(ctx, agent, r); err != nil {
				problems = append(problems, fmt.Errorf("zypper asks the source of %s itself: %w", r.ID, err))
			}
		}
	}
	_, err := process.Ask(ctx, process.Question{Argv: m.call("--quiet", "refresh"), Env: env, Timeout: patchset.FetchTime})
	return errors.Join(append(problems, err)...)
}

// fillCache has the agent fetch the files that the present index of a repository names.
func (m *Manager) fillCache(ctx context.Context, agent *local.Agent, r rpm.Repository) error {
	index, err := fetchIndex(ctx, r.Indexes[0])
	if err != nil {
		return err
	}
	dir := m.cached("raw", r.ID, repomd.Dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, f := range index.Files {
		path := filepath.Join(dir, f.Name())
		if !slices.Contains(listKinds, f.Kind) || strings.HasPrefix(f.Name(), repomd.IndexName) || exists(path) {
			continue
		}
		if err := agent.Get(ctx, f.At(strings.TrimSuffix(r.Indexes[0], repomd.IndexPath)), path, func(int64) {}); err != nil {
			return err
		}
	}
	return nil
}

// fetchIndex asks the source, or the proxy of the environment. It opens no tunnel, which proxies refuse for port 80.
func fetchIndex(ctx context.Context, address string) (*repomd.Index, error) {
	ctx, cancel := context.WithTimeout(ctx, indexTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, repomd.MaxIndex))
	if err != nil {
		return nil, err
	}
	return repomd.ParseIndex(b)
}
