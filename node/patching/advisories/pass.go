package advisories

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"redflag/api"
	"redflag/internal/distro/sources"
)

const (
	// fetchTime bounds the wait for one file. The next attempt resumes the download.
	fetchTime = 10 * time.Minute
	// maxOrdinary is the size limit, in bytes, for fetching an update that is not a security
	// update.
	maxOrdinary = 64 << 20
	// Scans are only claims, and must not displace the mirror's content: a node fetches at most
	// 1/shareOfQuota of its quota a day for changelogs.
	shareOfQuota  = 4
	secondsPerDay = 24 * 60 * 60
)

var (
	errOff    = fmt.Errorf("%s is off, and the file is in no package cache", api.SettingChangelogs)
	errLarge  = errors.New("a large update that is no security update is only read once it is approved")
	errVolume = fmt.Errorf("the node has fetched a quarter of %s for changelogs today", api.SettingNodeMirror)
)

// pass reads a batch of updates. It reads each of their packages and repositories only once.
type pass struct {
	*Reader

	readers map[*sources.Format]sources.ReadChangelog
}

func newPass(rd *Reader, all, due []*update) *pass {
	names, byFormat := map[string]bool{}, map[*sources.Format][]*sources.Update{}
	for _, u := range due {
		names[u.Name] = true
	}
	for _, u := range all {
		byFormat[u.format] = append(byFormat[u.format], &u.Update)
	}
	p := &pass{Reader: rd, readers: map[*sources.Format]sources.ReadChangelog{}}
	for format, updates := range byFormat {
		p.readers[format] = format.Changelogs(p, updates, names)
	}
	return p
}

// someOrigins returns as many of a file's addresses as one fetch can take. It leaves out those that are not
// allowed, and picks the others at random, so that bad addresses cannot keep a good one from being tried.
func someOrigins(all []string, check func([]string) error) []string {
	usable := slices.DeleteFunc(slices.Clone(all), func(url string) bool { return check([]string{url}) != nil })
	if len(usable) == 0 {
		return all[:min(1, len(all))] // the fetch says what is wrong with it
	}
	if len(usable) > api.MaxContentOrigins {
		rand.Shuffle(len(usable), func(i, j int) { usable[i], usable[j] = usable[j], usable[i] })
	}
	return usable[:min(len(usable), api.MaxContentOrigins)]
}

// Latest fetches the file that is currently at url, if the settings allow it.
func (p *pass) Latest(ctx context.Context, url string) (api.Content, error) {
	if err := p.mayUse(url); err != nil {
		return api.Content{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	return p.Mirror.Latest(ctx, url)
}

// Read calls read with a file from the mirror. It fetches the file first if fetching is allowed.
func (p *pass) Read(ctx context.Context, c api.Content, anySize bool, read func(io.Reader) error) error {
	if !p.Mirror.Complete(c) {
		c.Origins = someOrigins(c.Origins, func(urls []string) error {
			one := api.Content{SHA256: c.SHA256, Size: c.Size, Origins: urls}
			return cmp.Or(one.Validate(), p.Mirror.CheckURLs(urls))
		})
		if err := c.Validate(); err != nil {
			return err
		}
		if err := p.fetch(ctx, c, anySize, func(ctx context.Context) error { return p.Mirror.Keep(ctx, c) }); err != nil {
			return err
		}
	}
	r, err := p.Mirror.Content(c)
	if err != nil {
		return err
	}
	defer r.Close()
	return read(interruptible{r, ctx.Err})
}

// Identify implements sources.Files.
func (p *pass) Identify(ctx context.Context, c api.Content, sha512 string, anySize bool) (found api.Content, err error) {
	if found, ok := p.Mirror.BySHA512(c, sha512); ok {
		return found, nil
	}
	err = p.fetch(ctx, c, anySize, func(ctx context.Context) (err error) {
		found, err = p.Mirror.Identify(ctx, c, sha512)
		return err
	})
	return found, err
}

// fetch downloads a file if it may, and charges it to the day's volume. A failure is charged at most what the mirror
// received meanwhile. After a timeout the mirror keeps downloading, so the whole file is charged.
func (p *pass) fetch(ctx context.Context, c api.Content, anySize bool, download func(context.Context) error) error {
	if err := p.mayFetch(c, anySize); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	cost, before := c.Size, p.Mirror.Received()
	err := download(ctx)
	if err != nil && ctx.Err() == nil {
		cost = min(cost, p.Mirror.Received()-before)
	}
	p.volume.ReserveN(time.Now(), int(cost))
	return err
}

func (p *pass) mayFetch(c api.Content, anySize bool) error {
	if err := p.mayUse(c.Origins...); err != nil {
		return err
	}
	if c.Size > maxOrdinary && !anySize {
		return errLarge
	}
	share := int(p.Replica.Settings().Bytes(api.SettingNodeMirror) / shareOfQuota)
	if p.volume == nil || p.volume.Burst() != share {
		p.volume = rate.NewLimiter(rate.Limit(share)/secondsPerDay, share)
	}
	if p.volume.Tokens() < float64(c.Size) {
		return errVolume
	}
	return nil
}

// mayUse returns an error unless the settings allow one of the addresses.
func (p *pass) mayUse(urls ...string) error {
	if !p.Replica.Settings().Bool(api.SettingChangelogs) || p.Mirror.OnDemand() {
		return errOff
	}
	return p.Mirror.CheckURLs(urls)
}

// interruptible ends the unpacking of a large file when the node stops.
type interruptible struct {
	io.Reader
	stopped func() error
}

func (r interruptible) Read(b []byte) (int, error) {
	if err := r.stopped(); err != nil {
		return 0, err
	}
	return r.Reader.Read(b)
}
