package advisories

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/distro/sources"
	"redflag/internal/distro/sources/changelog"
	"redflag/node/observed"
)

// sourcesRefresh is the age at which a record of keySources that is still in use is written again, so that it
// does not expire before the history that refers to it.
const sourcesRefresh = 7 * 24 * time.Hour

// failureRetention is how long a failed offer is kept. One that still fails is written again after half of that.
const failureRetention = 7 * 24 * time.Hour

// isRead reports whether the store has all that reading an update would yield.
func (rd *Reader) isRead(ctx context.Context, u *update) (bool, error) {
	if u.format.ScansNameFiles {
		r, err := rd.Advisories.store.Get(ctx, keyLog+u.id)
		var log changelog.Log
		return r.Decode(&log) && log.Final(), err
	}
	known, err := rd.Advisories.offered(ctx, specOf(&u.PackageUpdate))
	return slices.ContainsFunc(u.URLs, func(url string) bool { return known[url].Final }), err
}

// read reads an update, and stores its log or the reason why there is none.
func (rd *Reader) read(ctx context.Context, u *update, read sources.ReadChangelog) error {
	if !u.format.ScansNameFiles {
		return rd.search(ctx, u, read)
	}
	log, err := read(ctx, &u.Update)
	if err == nil {
		err = rd.noteLog(ctx, u.id, log)
	}
	if err == nil {
		return nil
	}
	return rd.note(ctx, observed.Entry{Key: keyProblem + u.id, Value: rd.problemOf(err)})
}

// search reads an update from the first of the machines' repositories that has it.
func (rd *Reader) search(ctx context.Context, u *update, read sources.ReadChangelog) error {
	if done, err := rd.isRead(ctx, u); done || err != nil { // other machines may have one of the repositories too
		return err
	}
	var found []observed.Entry
	for _, url := range u.URLs {
		o := offer{URL: url}
		log, err := read(ctx, &sources.Update{PackageUpdate: u.PackageUpdate, URLs: []string{url}})
		if err == nil {
			o.Log, err = rd.noteByHash(ctx, log)
		}
		if err != nil {
			o.Log, o.Problem = "", rd.problemOf(err)
		}
		o.Final = err == nil && log.Final()
		entry := observed.Entry{Key: offerKey(specOf(&u.PackageUpdate), o), Value: o}
		if o.Final {
			return rd.note(ctx, entry)
		}
		found = append(found, entry)
	}
	return rd.note(ctx, found...)
}

// noteByHash stores a log under its own hash, and returns that. The hash of the package would not do: two
// repositories can have the same file and different advisories.
func (rd *Reader) noteByHash(ctx context.Context, log *changelog.Log) (id string, err error) {
	b, err := json.Marshal(log)
	if err != nil {
		return "", err
	}
	id = hashOf(b)
	// It is written even if the store has it, so that it does not expire before the offer.
	if log.Final() {
		return id, rd.Advisories.store.Put(ctx, observed.Entry{Key: keyLog + id, Value: log})
	}
	return id, rd.note(ctx, observed.Entry{Key: keyLog + id, Value: log})
}

// noteLog stores the log of a file. A log without entries never replaces one that has some.
func (rd *Reader) noteLog(ctx context.Context, id string, log *changelog.Log) error {
	r, err := rd.Advisories.store.Get(ctx, keyLog+id)
	var before changelog.Log
	if err != nil || r.Decode(&before) && len(before.Entries) > 0 && len(log.Entries) == 0 {
		return err
	}
	return rd.note(ctx, observed.Entry{Key: keyLog + id, Value: log})
}

// noteSources stores which repositories the IDs of updates stand for.
func (rd *Reader) noteSources(ctx context.Context, all []*update) error {
	noted := map[string]time.Time{}
	for _, u := range all {
		key, _, offered := strings.Cut(u.id, " ")
		if !offered || !noted[key].IsZero() {
			continue
		}
		if noted[key] = rd.noted[key]; time.Since(noted[key]) < sourcesRefresh {
			continue
		}
		noted[key] = time.Now()
		var indexes []api.PackageIndex
		for _, url := range slices.Sorted(slices.Values(u.URLs)) {
			indexes = append(indexes, api.PackageIndex{URL: url})
		}
		r, err := rd.Advisories.store.Get(ctx, key)
		if err == nil && time.Since(r.Time()) > sourcesRefresh {
			err = rd.Advisories.store.Put(ctx, observed.Entry{Key: key, Value: indexes})
		}
		if err != nil {
			return err
		}
	}
	rd.noted = noted
	return nil
}

// note stores the entries that the store lacks or has with another value: every write is copied to all nodes.
func (rd *Reader) note(ctx context.Context, entries ...observed.Entry) error {
	var changed []observed.Entry
	for _, e := range entries {
		r, err := rd.Advisories.store.Get(ctx, e.Key)
		if err != nil {
			return err
		}
		aging := isFailedOffer(e.Key) && time.Since(r.Time()) > failureRetention/2
		if b, err := cbor.Marshal(e.Value); err != nil || aging || !bytes.Equal(b, r.Value) {
			changed = append(changed, e)
		}
	}
	if err := ctx.Err(); err != nil { // a node that stops has found no problem
		return err
	}
	return rd.Advisories.store.Put(ctx, changed...)
}

func (rd *Reader) problemOf(cause error) *problem {
	return &problem{Text: reason(cause), Region: rd.Replica.Region, Settings: rd.settings}
}

// reason tells operators why an update was not read.
func reason(cause error) string {
	return text.OneLine(fmt.Sprintf("not read: %.300s", strings.ToValidUTF8(cause.Error(), "")))
}
