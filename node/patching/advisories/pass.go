package advisories

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/time/rate"

	"redflag/api"
	"redflag/internal/sources/changelog"
)

const (
	// fetchTime bounds the wait for one file. The next try continues with what has arrived.
	fetchTime = 10 * time.Minute
	// maxOrdinary is the size in bytes up to which an update is fetched although it is no security
	// update.
	maxOrdinary = 64 << 20
	// Scans are claims, and must not displace the mirror's contents: a node fetches at most this
	// part of its quota a day for changelogs.
	shareOfQuota  = 4
	secondsPerDay = 24 * 60 * 60
	// maxLinks is the number of links to other packages that are followed.
	maxLinks = 3
)

var (
	errOff    = fmt.Errorf("%s is off, and the file is in no mirror", api.SettingChangelogs)
	errLarge  = errors.New("a large update that is no security update is only read once it is approved")
	errVolume = fmt.Errorf("the node has fetched a quarter of %s for changelogs today", api.SettingNodeMirror)
)

// pass reads a number of updates, and each package and repository for them once.
type pass struct {
	*Reader

	all          []*update
	names        map[string]bool           // of the packages that are due
	logs         map[string]*changelog.Log // by ID
	repositories map[string]*repository    // by URL, and by the hash of the index
}

func newPass(rd *Reader, all, due []*update) *pass {
	p := &pass{Reader: rd, all: all, names: map[string]bool{}, logs: map[string]*changelog.Log{}, repositories: map[string]*repository{}}
	for _, u := range due {
		p.names[u.Name] = true
	}
	return p
}

func (p *pass) read(ctx context.Context, u *update) (*changelog.Log, error) {
	if u.kind == api.PackageRPM {
		return p.readRPM(ctx, u)
	}
	return p.readDeb(ctx, u, maxLinks)
}

// readDeb reads a Debian package. If its changelog is a link to another package of the same
// source, it depends on that package, which is therefore among the updates.
func (p *pass) readDeb(ctx context.Context, u *update, links int) (log *changelog.Log, err error) {
	if log = p.logs[u.id]; log == nil {
		err = p.open(ctx, u.file(), u.Security, func(r io.Reader) (err error) {
			log, err = changelog.ReadDeb(r)
			return err
		})
		if err != nil {
			return nil, err
		}
		p.logs[u.id] = log
	}
	for _, other := range p.all {
		if len(log.Entries) > 0 || links == 0 {
			return log, nil
		}
		if other.kind != api.PackageDeb || other.Name != log.Link || other == u {
			continue
		}
		linked, problem := p.readDeb(ctx, other, links-1)
		if problem != nil {
			err = problem
		} else if linked.Source == log.Source && linked.SourceVersion == log.SourceVersion {
			log.Entries, err = linked.Entries, nil
		}
	}
	return log, err
}

// open calls read with a file of the mirror, and fetches the file first if it may.
func (p *pass) open(ctx context.Context, c api.Content, anySize bool, read func(io.Reader) error) error {
	if !p.Mirror.Complete(c) {
		if err := p.mayFetch(c, anySize); err != nil {
			return err
		}
		if err := p.fetch(ctx, c); err != nil {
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

// fetch gets a file, and charges the day's volume. A failure costs no more than the mirror has
// received meanwhile. After a timeout the mirror continues, so the whole file counts.
func (p *pass) fetch(ctx context.Context, c api.Content) error {
	ctx, cancel := context.WithTimeout(ctx, fetchTime)
	defer cancel()
	cost, before := c.Size, p.Mirror.Received()
	err := p.Mirror.Keep(ctx, c)
	if err != nil && ctx.Err() == nil {
		cost = min(cost, p.Mirror.Received()-before)
	}
	p.volume.ReserveN(time.Now(), int(cost))
	return err
}

func (p *pass) mayFetch(c api.Content, anySize bool) error {
	if err := c.Validate(); err != nil {
		return err
	}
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
	if !p.Replica.Settings().Bool(api.SettingChangelogs) {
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
