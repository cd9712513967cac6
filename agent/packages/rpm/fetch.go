package rpm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/time/rate"

	"redflag/agent/local"
	"redflag/api"
	"redflag/internal/secreturl"
	"redflag/internal/sources/repomd"
)

const (
	// stallTime is how long a repository may send nothing.
	stallTime = 2 * time.Minute
	// step is the number of bytes between two looks at the download limit.
	step = 16 << 10
)

// fetch returns the path of a new, verified copy of a file. The machine's own repository provides the packages
// that the mesh cannot have: nodes lack its secrets, and know only approved packages by their SHA-512.
func (f *Frozen) fetch(ctx context.Context, file *frozenFile) (string, error) {
	c := file.At(file.from.Root())
	for _, p := range f.approved[file.Name] {
		if p.Version == file.Version && p.Arch == file.Arch && p.Size == c.Size && (c.SHA256 == "" || p.SHA256 == "" && file.from.HasSecret()) {
			c.SHA256 = p.SHA256
		}
	}
	if c.SHA256 != "" {
		name, err := f.fromMesh(ctx, c, file.File)
		if err == nil || local.IsHeld(err) || file.Name == "" || file.SHA512 == "" && !file.from.HasSecret() {
			return name, err
		}
	}
	name := f.newName()
	if err := f.download(ctx, file.from, c, name); err != nil {
		return "", errors.Join(secreturl.Error(err), os.RemoveAll(name))
	}
	return name, verify(name, file.File)
}

func (f *Frozen) newName() string { return filepath.Join(f.dir, strconv.FormatInt(f.count.Add(1), 10)) }

// fromMesh returns the path of a new file with this content, which has the checksum of want.
func (f *Frozen) fromMesh(ctx context.Context, c api.Content, want repomd.File) (string, error) {
	name := f.newName()
	if err := f.agent.Get(ctx, c, name, func(int64) {}); err != nil {
		return "", err
	}
	return name, verify(name, want)
}

// download asks the repository, or the proxy of the environment, within the machine's download limit.
func (f *Frozen) download(ctx context.Context, from repomd.Address, c api.Content, name string) error {
	f.direct.Lock()
	defer f.direct.Unlock()
	limit, err := f.agent.Limit(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTime, func() { cancel(fmt.Errorf("%s has sent nothing for %s", from, stallTime)) })
	defer stall.Stop()
	req, err := from.Request(ctx, c.Origins[0])
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", from, resp.Status)
	}
	pace := rate.NewLimiter(rate.Inf, step)
	if limit != api.Unlimited && limit > 0 {
		pace.SetLimit(rate.Limit(limit.BytesPerSecond()))
	}
	return save(name, resp.Body, c.Size, func() error {
		stall.Stop()
		defer stall.Reset(stallTime)
		return pace.WaitN(ctx, step)
	})
}

// save writes size bytes to a new file, and calls wait before each step.
func save(name string, from io.Reader, size int64, wait func() error) error {
	to, err := os.Create(name)
	if err != nil {
		return err
	}
	for ; size > 0 && err == nil; size -= step {
		if err = wait(); err == nil {
			_, err = io.CopyN(to, from, min(size, step))
		}
	}
	return errors.Join(err, to.Close())
}
