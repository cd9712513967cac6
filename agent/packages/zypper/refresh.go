package zypper

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/fetch/local"
	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
	"redflag/internal/base/durable"
	"redflag/internal/distro/sources/bounded"
	"redflag/internal/distro/sources/repomd"
)

const (
	// indexTime limits the request for a repository's index.
	indexTime = time.Minute
	maxHeader = 64 << 10 // bytes
	// dirIndexes has the last index from each address, with the source's time of modification.
	dirIndexes = "indexes"
)

// listKinds are the kinds of metadata that zypper fetches.
var listKinds = []string{repomd.KindPrimary, repomd.KindUpdateinfo, "susedata", "suseinfo", "deltainfo", "appdata", "appdata-icons"}

// Refresh implements packages.Fetcher. zypper verifies each new index as always, and takes the files that it names
// from its cache if their hashes are right. It fetches by itself what the agent could not get.
func (m *Manager) Refresh(ctx context.Context, _, socket string) error {
	agent := local.New(socket)
	all := rpm.Repositories(ctx, m.System, folders)
	var open []string
	for _, r := range all {
		if !m.prepareRefresh(ctx, agent, r) {
			open = append(open, r.ID)
		}
	}
	args := []string{"--quiet", "refresh"}
	if len(open) == 0 {
		return nil
	} else if len(open) < len(all) {
		args = append(args, open...)
	}
	_, err := process.Ask(ctx, process.Question{Argv: m.call(args...), Env: env, Timeout: patchset.FetchTime})
	return err
}

// prepareRefresh reports whether zypper has the present index of a repository, and then marks that as checked, as
// zypper would after downloading it again. Otherwise it fills zypper's cache as far as it can.
func (m *Manager) prepareRefresh(ctx context.Context, agent *local.Agent, r rpm.Repository) (current bool) {
	if len(r.Addresses) == 0 || r.Addresses[0].HasSecret() {
		return false
	}
	index, err := fetchIndex(ctx, agent, r.Indexes[0], m.cached(dirIndexes, fmt.Sprintf("%x", sha256.Sum256([]byte(r.Indexes[0])))))
	if err != nil {
		return false
	}
	path := m.cached("raw", r.ID, repomd.IndexPath)
	if have, err := durable.ReadFile(path, repomd.MaxIndex); err == nil && bytes.Equal(have, index) && exists(m.cached("solv", r.ID, "solv")) {
		return os.Chtimes(path, time.Now(), time.Now()) == nil
	}
	if slices.Compare(m.library(), firstWithFreshLists) < 0 {
		_ = m.fillCache(ctx, agent, r, index) // the agent logs what it could not fetch
	}
	return false
}

// fillCache has the agent fetch the files that an index of a repository names.
func (m *Manager) fillCache(ctx context.Context, agent *local.Agent, r rpm.Repository, text []byte) error {
	index, err := repomd.ParseIndex(text)
	if err != nil {
		return err
	}
	dir := m.cached("raw", r.ID, repomd.Dir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, f := range index.Files {
		path := filepath.Join(dir, f.Name())
		if f.SHA256 == "" || !slices.Contains(listKinds, f.Kind) || strings.HasPrefix(f.Name(), repomd.IndexName) || exists(path) {
			continue
		}
		request := local.Request{Content: f.At(strings.TrimSuffix(r.Indexes[0], repomd.IndexPath)), Direct: true}
		if err := agent.GetUpdate(ctx, request, path, func(int64) {}); err != nil {
			return err
		}
	}
	return nil
}

// indexClient asks a source, or the proxy of the environment. It opens no tunnel, which proxies refuse for port 80.
var indexClient = &http.Client{
	Timeout:   indexTime,
	Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: maxHeader},
}

// fetchIndex returns the present index of a source, and puts the download into the site's bill. It keeps a copy in the
// file saved, and downloads the index only if the source has another.
func fetchIndex(ctx context.Context, agent *local.Agent, address, saved string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(saved); err == nil {
		req.Header.Set("If-Modified-Since", info.ModTime().UTC().Format(http.TimeFormat))
	}
	resp, err := indexClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotModified {
		return durable.ReadFile(saved, repomd.MaxIndex)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the source answers %s", resp.Status)
	}
	b, err := io.ReadAll(bounded.Reader(resp.Body, "the index", repomd.MaxIndex))
	if err != nil {
		return nil, err
	}
	agent.ReportFetched(ctx, local.Fetched{Host: resp.Request.URL.Hostname(), Bytes: int64(len(b))})
	// A time in the future, or of this second, would hide the next change.
	modified, err := http.ParseTime(resp.Header.Get("Last-Modified"))
	if err != nil || time.Since(modified) < time.Minute {
		return b, os.RemoveAll(saved)
	}
	return b, saveIndex(saved, b, modified)
}

func saveIndex(path string, index []byte, modified time.Time) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := durable.WriteFile(path, index, 0o644); err != nil {
		return err
	}
	return os.Chtimes(path, modified, modified)
}
