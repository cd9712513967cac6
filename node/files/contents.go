package files

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"redflag/api"
	"redflag/node/web"
)

// addWait is how long a node holds a request for content that it is fetching.
const addWait = 5 * time.Second

func (f *Files) add(r *http.Request, c api.Content) (any, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	state := api.MirrorFetch{Node: f.Replica.ID, SHA256: c.SHA256, Size: c.Size, Ready: true}
	if upload, err := f.Payloads.OpenUpload(c.SHA256); err == nil {
		_ = upload.Close()
		select { // a large file takes longer than a request may
		case taken := <-f.taking.DoChan(c.SHA256, func() (any, error) { return nil, f.take(c) }):
			if taken.Err != nil {
				return nil, taken.Err
			}
			return state, f.notePublic(c)
		case <-time.After(addWait):
			state.Ready = false
			return state, nil
		}
	}
	if err := f.Mirror.Granted(r.Context(), c); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), addWait)
	defer cancel()
	if err := f.Mirror.Keep(ctx, c); ctx.Err() == nil {
		return state, err
	}
	state.Ready = false
	return state, nil
}

// take adds an upload to the mirror.
func (f *Files) take(c api.Content) error {
	if f.Mirror.Complete(c) {
		return nil
	}
	upload, err := f.Payloads.OpenUpload(c.SHA256)
	if err != nil {
		return err
	}
	defer upload.Close()
	put, err := f.Mirror.PutFile(io.NewSectionReader(upload, 0, c.Size))
	if err == nil && put.SHA256 != c.SHA256 {
		return api.Errorf(api.CodeInvalid, "the upload %s does not have %d bytes", c.SHA256, c.Size)
	}
	return err
}

// notePublic lets machines have a part of an image that an operator has uploaded, although its registry cannot be reached.
func (f *Files) notePublic(c api.Content) (err error) {
	for _, origin := range c.Origins {
		if o, ok := api.ImageOrigin(origin); ok && o.SHA256() == c.SHA256 {
			err = errors.Join(err, f.Images.NotePublic(o, c))
		}
	}
	return err
}

func (f *Files) download(r *http.Request) (any, error) {
	c := api.Content{SHA256: r.PathValue("sha256"), Origins: r.URL.Query()["origin"]}
	item, _ := f.Mirror.Store().Get(c.SHA256)
	if !f.Mirror.Complete(c) {
		return nil, api.Errorf(api.CodeNotFound, "node %s does not have content %.64q", f.Replica.ID, c.SHA256).WithHint("add it with POST /v1/mirror/contents")
	}
	if err := f.Mirror.Granted(r.Context(), c); err != nil {
		return nil, err
	}
	content, err := f.Mirror.Content(c)
	if err != nil {
		return nil, err
	}
	return web.Stream{Name: c.SHA256, Size: item.Size, Close: content.Close, Write: func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	}}, nil
}
