package advisories

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/repomd"
	"redflag/node/observed"
)

// offer is what a node found when it looked for a version in one repository: a log or a problem. The scans
// of dnf and zypper name no files, and two repositories can have different builds of one version.
type offer struct {
	URL     string   `cbor:"1,keyasint"` // of the repository's index
	Log     string   `cbor:"2,keyasint,omitempty"`
	Final   bool     `cbor:"3,keyasint,omitempty"` // see changelog.Log.Final
	Problem *problem `cbor:"4,keyasint,omitempty"`
}

// offerKey returns the key of an offer. Each outcome has its own key, so that the failure of one node does
// not replace what another one has read.
func offerKey(spec string, o offer) string {
	outcome := "unread"
	if o.Final {
		outcome = "read"
	} else if o.Log != "" {
		outcome = "partial"
	}
	return keyOffer + spec + " " + hashOf([]byte(o.URL)) + " " + outcome
}

// isFailedOffer reports whether a key is that of an offer without a log.
func isFailedOffer(key string) bool {
	return strings.HasPrefix(key, keyOffer) && strings.HasSuffix(key, " unread")
}

// offers holds the best offer of each repository for one version, by URL.
type offers map[string]offer

func specOf(u *api.PackageUpdate) string { return repomd.Spec(u.Name, u.Candidate, u.Arch) }

func hashOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

func indexURLs(indexes []api.PackageIndex) (urls []string) {
	for _, index := range indexes {
		urls = append(urls, index.URL)
	}
	return urls
}

// sourcesID returns the key of the record with a machine's indexes, or "" if it has none.
func sourcesID(urls []string) string {
	if len(urls) == 0 {
		return ""
	}
	return keySources + hashOf([]byte(strings.Join(slices.Sorted(slices.Values(urls)), "\n")))
}

// offeredID returns the ID of an update that one of a machine's repositories has.
func offeredID(sourcesID string, u *api.PackageUpdate) string {
	if sourcesID == "" || !wellFormed(u) {
		return ""
	}
	return sourcesID + " " + specOf(u)
}

// wellFormed reports whether a repository can have an update. Its name and version are then safe in a key.
func wellFormed(u *api.PackageUpdate) bool {
	return api.ValidPackage(u.Name) && api.ValidPackageVersion(u.Candidate) && (u.Arch == "" || api.ValidPackage(u.Arch))
}

// offersOf returns what is known about a version. The caller holds a.mu, and must not change the result.
func (a *Advisories) offersOf(ctx context.Context, spec string) (offers, error) {
	if known, ok := a.offers[spec]; ok {
		return known, nil
	}
	found := offers{}
	err := a.store.Each(ctx, keyOffer+spec+" ", func(r observed.Record) {
		if o := (offer{}); r.Decode(&o) && (o.Final || found[o.URL].Log == "") {
			found[o.URL] = o
		}
	})
	if err == nil {
		remember(a.offers, spec, found)
	}
	return found, err
}

// offered is offersOf for callers that do not hold a.mu.
func (a *Advisories) offered(ctx context.Context, spec string) (offers, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.offersOf(ctx, spec)
}

// inRepositories returns what a version fixes according to a machine's own repositories. If they are known to
// have different builds, a security update counts, or else a changelog that was read. The caller holds a.mu.
func (a *Advisories) inRepositories(ctx context.Context, spec string, indexes []api.PackageIndex, installed string) *Finding {
	known, err := a.offersOf(ctx, spec)
	if err != nil {
		return failed(err)
	}
	var read *Finding
	for _, index := range indexes {
		if id := known[index.URL].Log; id != "" {
			if f := a.inLog(ctx, id, installed); read == nil || outranks(f, read) {
				read = f
			}
		}
	}
	if read != nil {
		return read
	}
	why := noFile
	for _, index := range indexes {
		p := known[index.URL].Problem
		if !a.applies(p) {
			return waiting
		}
		if why == noFile || why.Incomplete == notOffered { // most repositories lack most packages
			why = p.finding()
		}
	}
	return why
}

func outranks(f, other *Finding) bool {
	if f.security() != other.security() {
		return f.security()
	}
	return other.Unread && !f.Unread
}

var notOffered = reason(sources.ErrNotOffered)
