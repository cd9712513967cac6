package images

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry"
	"redflag/p2p/contentstore"
)

const (
	// keepAlive is how often an engine gets a byte while its object is on the way: after a
	// longer silence some engines give up, and others never do.
	keepAlive = 4 * time.Second
	// firstBytes is the size of the part that is sent in this way.
	firstBytes   = 4 << 10
	firstTimeout = 5 * time.Second
	// smallPart is the size in bytes up to which a part of an object that is not here comes
	// from the registry: engines that read images lazily want it at once.
	smallPart = 4 << 20
)

// object reads an object in any order for http.ServeContent, and gets it when the first byte
// is needed: through the mesh, or from its registry if the mesh fails.
type object struct {
	ctx     context.Context //nolint:containedctx // io.Reader has none
	h       access
	object  api.ImageObject
	content api.Content
	flush   func() error
	direct  bool // the engine wants a small part

	at     int64
	source io.ReadCloser // at the offset at; nil until the object is here, and after a Seek

	// While the mesh gets the object:
	result chan opened
	cancel context.CancelFunc
	first  []byte // next bytes of the object, from its registry
	asked  bool   // for first
	early  []byte // bytes of first that the engine has
}

// opened is the result of a request for content through the mesh.
type opened struct {
	file io.ReadSeekCloser
	err  error
}

var _ io.ReadSeeker = (*object)(nil)

// Seek implements io.Seeker.
func (b *object) Seek(offset int64, whence int) (int64, error) {
	switch whence {
	case io.SeekCurrent:
		offset += b.at
	case io.SeekEnd:
		offset += b.content.Size
	}
	if offset < 0 {
		return 0, errors.New("seek before the start")
	}
	if offset != b.at {
		b.close()
	}
	b.at = offset
	return offset, nil
}

// Read implements io.Reader.
func (b *object) Read(p []byte) (n int, err error) {
	if b.at >= b.content.Size {
		return 0, io.EOF
	}
	for b.source == nil && n == 0 && err == nil {
		n, err = b.await(p)
	}
	if b.source != nil {
		n, err = b.source.Read(p)
	}
	b.at += int64(n)
	if errors.Is(err, contentstore.ErrHeld) { // the command ends its pull meanwhile; after an error the engine would ask the registry
		backoff.Sleep(b.ctx, keepAlive)
	}
	if err != nil && !errors.Is(err, io.EOF) && b.ctx.Err() == nil {
		telemetry.For(b.ctx, b.h.log).Warn("object not delivered", "object", b.object.URL(), "at", b.at, telemetry.KeyError, err)
	}
	return n, err
}

// await waits for the object, and sets source once it is here. Meanwhile it returns single
// bytes.
func (b *object) await(p []byte) (int, error) {
	_ = b.flush() // what the engine has not got yet, the headers first; a write to a closed connection fails later
	if b.result == nil {
		if b.direct && !b.h.cfg.Mirror.Has(b.content) {
			b.source = b.h.registries.Read(b.ctx, b.object, b.at, b.content.Size)
			return 0, nil
		}
		b.start()
	}
	select {
	case got := <-b.result:
		b.result = nil
		return 0, b.use(got)
	case <-time.After(keepAlive):
	case <-b.ctx.Done():
		return 0, b.ctx.Err()
	}
	if !b.asked {
		b.asked, b.first = true, b.beginning()
	}
	if len(b.first) == 0 {
		return 0, nil
	}
	p[0] = b.first[0]
	b.early, b.first = append(b.early, p[0]), b.first[1:]
	return 1, nil
}

// start requests the object through the mesh.
func (b *object) start() {
	wanted := b.h.withBase(b.h.fileOf(b.object, b.content.Size), b.object)
	wanted.Content = b.content
	ctx, cancel := context.WithCancel(b.ctx)
	result := make(chan opened, 1)
	b.result, b.cancel = result, cancel
	go func() {
		file, err := b.h.cfg.Mirror.Open(ctx, wanted)
		result <- opened{file, err}
	}()
}

// use continues with the object that the mesh has provided, or with its registry.
func (b *object) use(got opened) error {
	if errors.Is(got.err, contentstore.ErrHeld) && !backoff.Sleep(b.ctx, keepAlive) { // a command that has to wait ends its pull
		return got.err
	}
	if got.err != nil {
		telemetry.For(b.ctx, b.h.log).Info("fetching from the registry, because the mesh fails", "object", b.object.URL(), telemetry.KeyError, got.err)
		b.source = b.remote()
		return nil //nolint:nilerr // there is another way
	}
	b.source = got.file
	b.h.memory.putPart(b.object.URL(), part{Size: b.content.Size, Granted: true})
	if _, err := got.file.Seek(b.at-int64(len(b.early)), io.SeekStart); err != nil {
		return err
	}
	same := make([]byte, len(b.early))
	if _, err := io.ReadFull(got.file, same); err != nil {
		return err
	}
	if !bytes.Equal(same, b.early) {
		return fmt.Errorf("registry %s has sent other bytes than those of %s", b.object.Registry, b.object.Reference)
	}
	return nil
}

// remote reads the rest of the object from its registry, within the site's data cap. The engine verifies it.
func (b *object) remote() io.ReadCloser {
	at := b.at
	return b.h.cfg.Mirror.Relay(b.ctx, b.content, at, func(ctx context.Context) io.ReadCloser {
		return b.h.registries.Read(ctx, b.object, at, b.content.Size)
	})
}

// beginning returns the next bytes of the object from its registry, or none if that fails.
func (b *object) beginning() []byte {
	ctx, cancel := context.WithTimeout(b.ctx, firstTimeout)
	defer cancel()
	resp, err := b.h.registries.Get(ctx, b.object, b.at, min(b.at+firstBytes, b.content.Size)-1)
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusPartialContent && b.at > 0 {
		return nil
	}
	first, _ := io.ReadAll(io.LimitReader(resp.Body, firstBytes)) // some bytes are enough
	return first
}

// close ends what Read has started.
func (b *object) close() {
	if b.source != nil {
		_ = b.source.Close()
		b.source = nil
	}
	if b.result != nil {
		b.cancel()
		go func(result chan opened) {
			if got := <-result; got.file != nil {
				_ = got.file.Close()
			}
		}(b.result)
		b.result = nil
	}
	b.first, b.early, b.asked = nil, nil, false
}

var partPattern = regexp.MustCompile(`^bytes=([0-9]{0,18})-([0-9]{1,18})$`)

// smallRange reports whether the header Range asks for one small part.
func smallRange(header string) bool {
	m := partPattern.FindStringSubmatch(header)
	if m == nil {
		return false
	}
	last, _ := strconv.ParseInt(m[2], 10, 64) // the pattern allows numbers only
	from := int64(0)
	if m[1] != "" {
		from, _ = strconv.ParseInt(m[1], 10, 64)
	}
	return last-from < smallPart
}
