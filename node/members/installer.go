package members

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/net/ratelimits"
	"redflag/node/web"
	"redflag/trust/enrol"
	"redflag/trust/pki"
)

// Binaries says how a node serves the binary to new machines.
type Binaries struct {
	// Dir holds binaries for platforms other than the node's own, with names such as redflag-linux-arm64.
	Dir        string
	RateLimits ratelimits.RateLimits // the node's caps
}

// maxContacts is the number of nodes in an enrolment command.
const maxContacts = 3

// addLines adds the contact details and the enrolment commands to a new agent token.
func (m *Members) addLines(resp *api.CreateTokenResponse) {
	certificate, err := m.authority()
	if err != nil {
		return
	}
	at := api.EnrolContact{Region: cmp.Or(resp.Token.Region, m.replica.Region), Certificate: string(certificate), Version: m.replica.Version}
	if old, ok := m.replica.State().Agent(resp.Token.Replaces); ok {
		at.AgentID = old.ID
		at.Region = old.Region
	}
	nearness := func(n api.Node) int { return 2*web.Btoi(n.Region == at.Region) + web.Btoi(n.ID == m.replica.ID) }
	nodes := slices.SortedStableFunc(slices.Values(m.replica.State().Nodes()), func(a, b api.Node) int { return nearness(b) - nearness(a) })
	for _, n := range nodes[:min(len(nodes), maxContacts)] {
		at.Nodes = append(at.Nodes, n.MeshAddr)
	}
	token := pki.RegistrationToken{ID: resp.Token.ID, Secret: resp.Secret, CA: resp.Authority, RootHash: hex.EncodeToString(resp.RootHash)}
	resp.Contact = at
	resp.Paste, _ = enrol.Paste(token.Encode(), at) // there are no lines until the cluster has a root
	resp.Lines, _ = enrol.Lines(token.Encode(), at)
}

// authority returns the certificate of the signing CA, in PEM.
func (m *Members) authority() ([]byte, error) {
	cluster, err := m.replica.Founded()
	if err != nil {
		return nil, err
	}
	all, err := pki.Bundle(cluster.Authorities)
	if err != nil {
		return nil, err
	}
	return all[0].PEM, nil
}

// serveAuthority serves the certificate whose hash is in enrolment commands.
func (m *Members) serveAuthority(*http.Request) (any, error) {
	certificate, err := m.authority()
	return web.Raw{ContentType: "application/x-pem-file", Body: certificate}, err
}

func serveScript(*http.Request) (any, error) {
	return web.Raw{ContentType: "text/x-shellscript", Body: []byte(enrol.Script)}, nil
}

// serveBinaryHash serves the SHA-256 of a binary, which a machine uses to verify a download that
// it has resumed.
func (m *Members) serveBinaryHash(r *http.Request) (any, error) {
	f, err := m.openBinary(r.PathValue("platform"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	return web.Raw{ContentType: "text/plain", Body: hex.AppendEncode(nil, sum.Sum(nil))}, err
}

// serveBinary serves a binary to a machine without gzip.
func (m *Members) serveBinary(r *http.Request) (any, error) {
	f, err := m.openBinary(r.PathValue("platform"))
	if err != nil {
		return nil, err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return m.resumable(r, web.Stream{Name: "redflag", Size: size, Close: f.Close}, f), nil
}

// serveGzip serves a binary as a gzip file. A content encoding would not do: curl cannot resume one.
func (m *Members) serveGzip(r *http.Request) (any, error) {
	f, err := m.openBinary(r.PathValue("platform"))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := m.gzipped.of(f)
	if err != nil {
		return nil, err
	}
	return m.resumable(r, web.Stream{Name: "redflag.gz", Size: int64(len(b)), Close: func() error { return nil }}, bytes.NewReader(b)), nil
}

// resumable makes a stream send content, or the rest of it if the request has the header "Range: bytes=FROM-".
func (m *Members) resumable(r *http.Request, out web.Stream, content io.ReaderAt) web.Stream {
	size := out.Size
	from, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(r.Header.Get("Range"), "bytes="), "-"), 10, 64)
	if from > 0 && from < size { // a server may ignore any range (RFC 9110)
		out.Size, out.Part = size-from, fmt.Sprintf("bytes %d-%d/%d", from, size-1, size)
	}
	rest := io.NewSectionReader(content, size-out.Size, out.Size)
	out.Write = func(w io.Writer) error { _, err := io.Copy(w, rest); return err }
	web.Limit(r.Context(), m.binaries.RateLimits)
	return out
}

func (m *Members) openBinary(platform string) (*os.File, error) {
	if err := api.CheckID("platform", platform); err != nil {
		return nil, err
	}
	name := "redflag-" + platform
	f, err := os.Open(filepath.Join(m.binaries.Dir, name))
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return f, err
	case runtime.GOOS == "linux" && platform == "linux-"+runtime.GOARCH:
		return os.Open("/proc/self/exe") // the running version, even after an upgrade of the package
	}
	return nil, api.Errorf(api.CodeNotFound, "node %s has no binary for %s", m.replica.ID, platform).
		WithHint("install the package on this machine, or copy that binary to binaries/%s in the node's data directory", name)
}

// binariesPerMinute limits the requests for binaries from one address. Each request reads a whole file.
const binariesPerMinute = 60

// withUseLeft admits callers whose agent token has a free seat.
func (m *Members) withUseLeft(h web.Handler) web.Handler {
	return m.Recorded(func(r *http.Request) (any, error) {
		token, err := pki.ParseRegistrationToken(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
		if err != nil {
			return nil, err
		}
		if err := m.checkToken(r, api.TokenAgent, token.ID, pki.HashSecret(token.Secret)); err != nil {
			return nil, err
		}
		if t, _ := m.replica.State().Token(token.ID); t.Used >= t.Seats {
			return nil, api.Errorf(api.CodeDenied, "token %s has no uses left", t.ID).WithHint("make another one: redflag token create --seats N")
		}
		if !m.shares.Allow("binary "+web.SourceOf(r.RemoteAddr), time.Now(), binariesPerMinute, binariesPerMinute) {
			return nil, api.Errorf(api.CodeRateLimited, "too many downloads from this address").WithHint("try again in a minute")
		}
		return h(r)
	})
}
