package archives

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"redflag/api"
	"redflag/internal/distro/sources"
)

const (
	// pool follows the root of a source in the URLs of Debian's and Ubuntu's packages.
	pool          = "/pool/"
	publisherLife = time.Hour
	// maxSuites bounds the indexes that are read for one source.
	maxSuites = 64
	// indexTime bounds the download of one index.
	indexTime = 2 * time.Minute
)

// publishers finds out whose packages a source has. Its host does not say so, because anybody can run a mirror.
type publishers struct {
	cfg Config

	mu     sync.Mutex
	byRoot map[string]publisher
}

type publisher struct {
	name string
	at   time.Time
}

// of returns the publisher of a package file. Suites share their pool, so it returns "" unless all have the same one.
func (ps *publishers) of(ctx context.Context, fileURL string) (string, error) {
	root, _, inPool := strings.Cut(fileURL, pool)
	if !inPool {
		return "", nil
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	maps.DeleteFunc(ps.byRoot, func(_ string, p publisher) bool { return time.Since(p.at) > publisherLife })
	if p, ok := ps.byRoot[root]; ok {
		return p.name, nil
	}
	names, err := ps.ofSuites(ctx, root)
	if err != nil || len(names) == 0 {
		return "", err
	}
	p := publisher{at: time.Now()}
	if len(names) == 1 {
		p.name = names[0]
	}
	ps.byRoot[root] = p
	return p.name, nil
}

// ofSuites returns the publishers of those suites of a source that machines use.
func (ps *publishers) ofSuites(ctx context.Context, root string) (names []string, err error) {
	indexes := slices.DeleteFunc(ps.cfg.Indexes(), func(index string) bool { return !sources.Below(index, root+"/dists") })
	if len(indexes) > maxSuites {
		return nil, nil
	}
	for _, index := range indexes {
		name, err := ps.ofIndex(ctx, index)
		switch {
		case err == nil:
			names = append(names, name)
		case api.CodeOf(err) != api.CodeNotFound: // a machine may still name a suite that has ended
			return nil, err
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func (ps *publishers) ofIndex(ctx context.Context, url string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, indexTime)
	defer cancel()
	body, _, err := ps.cfg.Mirror.Stream(ctx, url)
	if api.CodeOf(err) == api.CodeUnauthenticated { // a private suite
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer body.Close()
	release, err := sources.ReadRelease(body)
	if err != nil {
		return "", err
	}
	return strings.TrimSuffix(release.Origin, " Backports"), nil
}
