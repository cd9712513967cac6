package rpm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"redflag/internal/base/secreturl"
	"redflag/internal/distro/sources/bounded"
)

const (
	keyTime = time.Minute
	maxKey  = 1 << 20 // bytes
)

// FetchKeys fetches the keys of a repository that its .repo file names by a web address, because
// the package manager sees only the frozen repositories. Vendors add keys at those addresses. It returns
// the addresses of all keys, with fetched keys replaced by files in dir, or "" if there is nothing to fetch.
// If a key cannot be fetched, the package manager uses the keys that it already has.
func (r *Repository) FetchKeys(ctx context.Context, dir string) (keys string, problem error) {
	if !strings.Contains(strings.Join(r.Keys, " "), "http") {
		return "", nil
	}
	client := &http.Client{Timeout: keyTime}
	var all []string
	for i, key := range r.Keys {
		if !strings.HasPrefix(key, "http://") && !strings.HasPrefix(key, "https://") {
			all = append(all, key)
			continue
		}
		file := filepath.Join(dir, fmt.Sprintf("key-%s-%d", r.ID, i))
		if err := fetchKey(ctx, client, key, file); err != nil {
			problem = errors.Join(problem, fmt.Errorf("its key %s was not fetched: %w", key, err))
			continue
		}
		all = append(all, "file://"+file)
	}
	return strings.Join(all, " "), secreturl.Error(problem)
}

func fetchKey(ctx context.Context, client *http.Client, address, file string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	b, err := io.ReadAll(bounded.Reader(resp.Body, "the key", maxKey))
	if err != nil {
		return err
	}
	return os.WriteFile(file, b, 0o644)
}
