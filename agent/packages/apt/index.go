package apt

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/mail"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/distro/sources"
	"redflag/payload/delta"
)

// Distributions sign their indexes again every day, and little else changes in them. So the transport asks the origin
// only for the signature, which is at the end, and a node for the rest as a delta. It takes the result only if that
// signature is right for it. A node therefore cannot pass off another index, not even an earlier one.

const (
	beginSignature = "-----BEGIN PGP SIGNATURE-----"
	// signatureGrowth is how many bytes longer than the last one a signature is expected to be, at most.
	signatureGrowth = 128
	maxKeyring      = 1 << 20 // bytes
)

var errNotSigned = errors.New("the upstream repository's signature does not prove the index")

// serveCurrent answers a request for the current index of a source, or passes it on.
func (m *method) serveCurrent(ctx context.Context, msg Message) {
	index, err := m.currentIndex(ctx, msg)
	if err == nil && index.Size > 0 {
		err = index.Save(msg.Get("Filename"))
	}
	t := &transfer{method: m, request: msg, size: index.Size}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		_ = m.forward(msg) // a failure here means that apt has exited, which also ends take
	case index.Size == 0:
		t.tell(codeDone, "URI Done", Field{"Filename", msg.Get("Filename")}, Field{"Last-Modified", msg.Get("Last-Modified")}, Field{"IMS-Hit", "true"})
	default:
		t.done()
	}
}

// currentIndex returns all bytes of the index that its origin has now, or none if apt has that one.
func (m *method) currentIndex(ctx context.Context, msg Message) (local.OriginAnswer, error) {
	req := local.OriginRequest{URL: msg.Get("URI")}
	req.Since, _ = mail.ParseDate(msg.Get("Last-Modified"))
	old, keys := m.earlier.index(msg.Get("Filename"), api.Content{}).text, keysOf(msg)
	if at := bytes.Index(old, []byte(beginSignature)); at >= 0 && proven(req.URL, old, keys) {
		req.Tail = int64(len(old) - at + signatureGrowth)
	}
	index, err := m.agent.Origin(ctx, req)
	if err != nil || int64(len(index.Bytes)) == index.Size {
		return index, err
	}
	if index.Bytes, err = m.complete(ctx, req.URL, index, old, keys); err != nil {
		req.Tail = 0
		if index, err = m.agent.Origin(ctx, req); err == nil && int64(len(index.Bytes)) != index.Size {
			err = http.ErrContentLength
		}
	}
	return index, err
}

// complete returns the index whose tail the origin has sent. old is the machine's.
func (m *method) complete(ctx context.Context, address string, tail local.OriginAnswer, old []byte, keys sources.Keys) ([]byte, error) {
	if !bytes.Contains(tail.Bytes, []byte(beginSignature)) {
		return nil, errNotSigned
	}
	if int64(len(old)) == tail.Size && bytes.HasSuffix(old, tail.Bytes) {
		return old, nil
	}
	a, err := m.agent.IndexPatch(ctx, deltaproto.IndexRequest{
		URL: address, Size: tail.Size, TailSize: int64(len(tail.Bytes)), Tail: deltaproto.SumOf(tail.Bytes), Base: deltaproto.SumOf(old),
	})
	if err != nil {
		return nil, err
	}
	header, _, _ := bytes.Cut(old, []byte("\n\n"))
	if a.NoBase {
		old = nil
	}
	var index bytes.Buffer
	if err := delta.Apply(&index, bytes.NewReader(old), int64(len(old)), tail.Size-int64(len(tail.Bytes)), bytes.NewReader(a.Patch)); err != nil {
		return nil, err
	}
	if index.Write(tail.Bytes); !sameForm(index.Bytes(), header) || !proven(address, index.Bytes(), keys) {
		return nil, errNotSigned
	}
	return index.Bytes(), nil
}

// sameForm reports whether an index has this header, and nothing else that its signature does not cover. apt
// might refuse such a file, and go on with the earlier one.
func sameForm(index, header []byte) bool {
	text, ok := bytes.CutPrefix(index, header)
	return ok && bytes.HasPrefix(text, []byte("\n\n")) && !unsigned.Match(text)
}

// unsigned matches what OpenPGP leaves out of a signed text: blanks at the end of a line, and the escape of a dash.
var unsigned = regexp.MustCompile(`(?m)[ \t]$|\r|^- `)

// proven reports whether an index has one block of signatures, and one of the keys shows that it is for this text. Whether
// to trust that key remains apt's decision. apt's own check is not enough, because a source can be configured without it.
func proven(address string, index []byte, keys sources.Keys) bool {
	signer, err := sources.InReleaseSigner(address, index, keys)
	return err == nil && signer.Name != "" && bytes.Count(index, []byte(beginSignature)) == 1
}

// keysOf returns the keys that the source of a request names, in files or inline, or else those of the machine.
func keysOf(msg Message) (keys sources.Keys) {
	named, _ := url.PathUnescape(msg.Get("Signed-By")) // a malformed value names none
	if strings.Contains(named, "-----BEGIN") {
		return sources.Keys{[]byte(named)}
	}
	for file := range strings.SplitSeq(named, ",") {
		if b, err := durable.ReadFile(file, maxKeyring); filepath.IsAbs(file) && err == nil {
			keys = append(keys, b)
		}
	}
	if keys == nil {
		keys, _ = sources.ReadKeys(nil) // only named files cause an error
	}
	return keys
}
