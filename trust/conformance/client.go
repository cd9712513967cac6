// Package conformance lets TUF's public conformance suite (tuf-conformance) drive
// the verifier: the operations and files of a TUF client that the suite expects.
//
// It owns no verification of its own, so that the suite tests what agents use.
package conformance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"redflag/api"
	"redflag/trust"
)

// Client is a TUF client that keeps its state in two directories. Set
// REDFLAG_TEST_DATE=1 to take the time from the program date.
type Client struct {
	MetadataDir string   // directory of the trusted metadata
	MetadataURL string   // base URL of the repository's metadata
	TargetNames []string // target paths to download
	TargetBase  string   // base URL of the targets
	TargetDir   string   // directory for downloaded targets
}

// Init pins the root metadata in rootFile.
func (c *Client) Init(rootFile string) error {
	root, err := os.ReadFile(rootFile)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(c.MetadataDir, "root.json")); err != nil {
		return err
	}
	_, err = trust.Open(c.MetadataDir, root)
	return err
}

func (c *Client) open() (*trust.Verifier, error) {
	v, err := trust.Open(c.MetadataDir, nil)
	if err != nil {
		return nil, err
	}
	if os.Getenv("REDFLAG_TEST_DATE") == "1" {
		now, err := dateNow()
		if err != nil {
			return nil, err
		}
		v.UseClock(func() time.Time { return now })
	}
	return v, nil
}

// Refresh updates and verifies the trusted metadata.
func (c *Client) Refresh(ctx context.Context) error {
	v, err := c.open()
	if err != nil {
		return err
	}
	return v.Refresh(ctx, c.fetch)
}

// Download fetches the targets in order, with one verifier, and stops at the first
// error.
func (c *Client) Download(ctx context.Context) error {
	v, err := c.open()
	if err != nil {
		return err
	}
	for _, name := range c.TargetNames {
		if err := c.downloadOne(ctx, v, name); err != nil {
			return err
		}
	}
	return nil
}

func (c *Client) downloadOne(ctx context.Context, v *trust.Verifier, target string) error {
	file, err := v.File(ctx, c.fetch, target)
	if err != nil {
		return err
	}
	out := filepath.Join(c.TargetDir, url.PathEscape(target))
	if same(out, file) {
		return nil
	}
	dir, name := path.Split(target)
	body, err := get(ctx, strings.TrimSuffix(c.TargetBase, "/")+"/"+dir+file.Hash+"."+name)
	if err != nil {
		return err
	}
	defer body.Close()
	tmp, err := os.CreateTemp(c.TargetDir, ".target-*")
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name()) //nolint:errcheck // after the rename there is nothing to remove
	if err := errors.Join(file.Copy(tmp, body), tmp.Close()); err != nil {
		return err
	}
	return os.Rename(tmp.Name(), out)
}

// same reports whether the file at path is the target already.
func same(path string, file trust.File) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return file.Copy(io.Discard, f) == nil
}

func (c *Client) fetch(ctx context.Context, name string, limit int64) ([]byte, error) {
	body, err := get(ctx, strings.TrimSuffix(c.MetadataURL, "/")+"/"+name)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit+1))
}

func get(ctx context.Context, address string) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	_ = resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusForbidden {
		return nil, fmt.Errorf("get %s: %w", address, fs.ErrNotExist)
	}
	return nil, api.Errorf(api.CodeUnavailable, "get %s: %s", address, resp.Status)
}
