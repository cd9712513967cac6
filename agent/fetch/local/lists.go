package local

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"redflag/api"
	"redflag/internal/deltas/deltaproto"
	"redflag/p2p/contentstore"
)

// PathOrigin is the local route for an OriginRequest.
const PathOrigin = "/v1/origin"

// The parameters with which Give describes its content.
const (
	ParamSize     = "size"
	ParamModified = "modified"
)

// IndexTime is how long the agent may take for an index, or a patch to it.
const IndexTime = time.Minute

// List says how to make an unpacked list of packages, which its source may not offer.
type List struct {
	// Packed is the same list as the source offers it.
	Packed api.Content `json:"packed"`
	// Base is an earlier list that the agent has got with Give, and BasePacked its file at the source. Both may be zero.
	Base       api.Content `json:"base,omitzero"`
	BasePacked api.Content `json:"base_packed,omitzero"`
}

// Give adds a file of this machine to the agent's mirror, which verifies it. modified is its time at the origin.
func (a *Agent) Give(ctx context.Context, c api.Content, from io.Reader, modified time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, timeToVerify(c))
	defer cancel()
	query := url.Values{ParamSize: {strconv.FormatInt(c.Size, 10)}, ParamModified: {modified.UTC().Format(time.RFC3339)}}
	return a.client.Upload(ctx, contentstore.PathContents+"/"+c.SHA256+"?"+query.Encode(), from, c.Size, nil)
}

// GiveFile is Give for a file that may be the content.
func (a *Agent) GiveFile(ctx context.Context, c api.Content, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return a.Give(ctx, c, f, info.ModTime())
}

// OriginRequest asks the origin of a signed index for it, through the agent, which counts the traffic.
type OriginRequest struct {
	URL string `json:"url"`
	// Since is the time of the index that the caller has; zero for none.
	Since time.Time `json:"since,omitzero"`
	// Tail asks for only so many bytes at the end; 0 for all. An origin may send all anyway.
	Tail int64 `json:"tail,omitempty"`
}

// OriginAnswer is what an origin has said. Size is 0 if the index is unchanged.
type OriginAnswer struct {
	Size     int64     `json:"size"`
	Bytes    []byte    `json:"bytes"` // the last ones, or all
	Modified time.Time `json:"modified,omitzero"`
}

// Save writes an answer that has all bytes to a world-readable file.
func (o *OriginAnswer) Save(path string) error {
	if err := save(path, bytes.NewReader(o.Bytes), o.Size, func(int64) {}); err != nil {
		return err
	}
	return setModified(path, o.Modified)
}

// Origin sends a request to an origin. After an error, the package manager should ask the origin itself.
func (a *Agent) Origin(ctx context.Context, r OriginRequest) (answer OriginAnswer, err error) {
	err = a.post(ctx, PathOrigin, r, &answer)
	return answer, err
}

// IndexPatch passes a request on to a node.
func (a *Agent) IndexPatch(ctx context.Context, r deltaproto.IndexRequest) (answer deltaproto.IndexAnswer, err error) {
	err = a.post(ctx, deltaproto.PathIndex, r, &answer)
	return answer, err
}

func (a *Agent) post(ctx context.Context, path string, in, out any) error {
	if !a.own { // the agent ends the programs of its own commands
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, IndexTime+patience)
		defer cancel()
	}
	return a.client.Do(ctx, http.MethodPost, path, in, out)
}

// setModified gives a file the time that it has at its origin. A zero time changes nothing.
func setModified(path string, at time.Time) error {
	if at.After(time.Now()) {
		return nil
	}
	return asOwner(filepath.Dir(path), func() error { return os.Chtimes(path, at, at) })
}
