package images

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch"
	"redflag/api"
	"redflag/internal/base/telemetry"
	"redflag/internal/containers/registry"
	"redflag/internal/net/meter"
)

// promiseTTL is how long a pull may take after its first manifest.
const promiseTTL = 6 * time.Hour

// maxPromises bounds the repositories that are remembered.
const maxPromises = 4096

// DefaultAddress is where engines reach the agent.
const DefaultAddress = "127.0.0.1:7428"

// AddressFile returns the file that turns the registry of the agent with this data directory
// on. It has the address.
func AddressFile(dataDir string) string { return filepath.Join(dataDir, "images", "address") }

// Mesh fetches content to this machine. The descriptors that it returns are only claims by nodes.
type Mesh interface {
	Image(ctx context.Context, o api.ImageObject, file fetch.File) (api.ImageDescriptor, error)
	// Open returns content whose bytes are verified.
	Open(ctx context.Context, file fetch.File) (io.ReadSeekCloser, error)
	// Relay passes on what open returns, which is c from an offset, within the site's data cap.
	Relay(ctx context.Context, c api.Content, at int64, open func(context.Context) io.ReadCloser) io.ReadCloser
	// WaitsForLink reports whether a command needs such files, and waits for a lost link.
	WaitsForLink(meter.Purpose) bool
	Has(c api.Content) bool
	Add(ctx context.Context, c api.Content, from io.Reader) error
	Afford(context.Context, meter.Purpose, []fetch.Needed) error
	Quota() int64 // in bytes
}

var _ Mesh = (*fetch.Fetcher)(nil)

// Config configures a Handler. Every field is required.
type Config struct {
	Mirror Mesh
	// Origins sends requests to registries.
	Origins http.RoundTripper
	// Plain reports whether the machine's administrator allows a registry without TLS.
	Plain    func(host string) bool
	DataDir  string
	Settings func() api.Settings
	Logger   hclog.Logger
}

// Handler is a registry for the engines of this machine.
type Handler struct {
	cfg        Config
	log        hclog.Logger
	registries *registry.Client
	memory     *memory

	mu sync.Mutex
	// promises has the repositories of which an engine has got a manifest. Some engines
	// fail if they do not get everything else from here too.
	promises map[string]time.Time
}

// New returns a Handler. The caller must call Close.
func New(cfg Config) *Handler {
	log := cfg.Logger.Named("images")
	registries := registry.New(cfg.Origins, cfg.Plain)
	logins := &logins{dataDir: cfg.DataDir, log: log}
	registries.Credentials, registries.SharesPasswords = logins.find, logins.shared
	return &Handler{cfg: cfg, log: log, registries: registries, memory: openMemory(cfg.DataDir, log), promises: map[string]time.Time{}}
}

// Close writes what the Handler has learned of images to the disk.
func (h *Handler) Close() { h.memory.close() }

// ServeHTTP implements the part of the OCI distribution protocol that pulls images.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !fromProgram(r) {
		refuse(w, http.StatusForbidden, "DENIED", "this registry is for the container engines of this machine")
		return
	}
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		refuse(w, http.StatusMethodNotAllowed, "UNSUPPORTED", "this registry is read-only")
		return
	}
	if r.URL.Path == "/v2/" || r.URL.Path == "/v2" {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte("{}"))
		return
	}
	o, ok := Object(r.URL.Path, r.URL.Query().Get("ns"))
	if !ok {
		refuse(w, http.StatusNotFound, "UNSUPPORTED", "this registry serves manifests and blobs only")
		return
	}
	ctx := api.WithCorrelation(r.Context(), "")
	repository := h.authorize(ctx, o)
	serve := repository.serveBlob
	if o.Kind == api.ImageManifests {
		serve = repository.serveManifest
	}
	err := serve(ctx, w, r, o)
	if err != nil && !o.IsTag() && h.promised(o) {
		telemetry.For(ctx, h.log).Info("passing the registry's answer on", "object", o.URL(), telemetry.KeyError, err)
		err = h.pass(ctx, w, r, o)
	}
	if err != nil {
		// The engine asks the registry itself. It would take any other status for a
		// decision of the registry, or for an outage.
		telemetry.For(ctx, h.log).Debug("left to the engine", "object", o.URL(), telemetry.KeyError, err)
		refuse(w, http.StatusNotFound, map[string]string{api.ImageManifests: "MANIFEST_UNKNOWN", api.ImageBlobs: "BLOB_UNKNOWN"}[o.Kind], err.Error())
	}
}

// fromProgram reports whether a request is addressed to this registry and does not come from a browser.
// A website could point its own host name at this address, and make a browser read images.
func fromProgram(r *http.Request) bool {
	if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
		return false
	}
	own, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return false
	}
	_, port, err := net.SplitHostPort(own.String())
	return err == nil && (r.Host == own.String() || r.Host == net.JoinHostPort("localhost", port))
}

// serveManifest answers a request for a manifest. If it returns an error, it has sent nothing.
func (h access) serveManifest(ctx context.Context, w http.ResponseWriter, r *http.Request, o api.ImageObject) error {
	m, err := h.manifest(ctx, o)
	if err != nil {
		return err
	}
	h.promise(o)
	describe(w, m.object, string(m.MediaType))
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(m.text))
	return nil
}

// serveBlob answers a request for a blob. If it returns an error, it has sent nothing.
func (h access) serveBlob(ctx context.Context, w http.ResponseWriter, r *http.Request, o api.ImageObject) error {
	if o.SHA256() == emptySHA256 {
		describe(w, o, "application/octet-stream")
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(nil))
		return nil
	}
	d, err := h.describe(ctx, o)
	if err != nil {
		return err
	}
	describe(w, o, "application/octet-stream")
	body := &object{ctx: ctx, h: h, object: o, content: d.Content, flush: http.NewResponseController(w).Flush, direct: smallRange(r.Header.Get("Range"))}
	defer body.close()
	http.ServeContent(w, r, "", time.Time{}, body)
	return nil
}

// emptySHA256 is the SHA-256 of empty input. Some images have empty parts.
const emptySHA256 = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

func describe(w http.ResponseWriter, o api.ImageObject, mediaType string) {
	w.Header().Set("Content-Type", mediaType)
	w.Header().Set("Docker-Content-Digest", o.Reference)
	w.Header().Set("Etag", `"`+o.Reference+`"`)
}

// pass relays the registry's response for a part that the mesh cannot deliver. The engine verifies the part.
func (h *Handler) pass(ctx context.Context, w http.ResponseWriter, r *http.Request, o api.ImageObject) error {
	resp, err := h.registries.Pass(ctx, r.Method, o, r.Header.Get("Range"))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	describe(w, o, resp.Header.Get("Content-Type"))
	for _, name := range []string{"Content-Length", "Content-Range", "Accept-Ranges"} {
		if value := resp.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(resp.StatusCode)
	if _, err := io.Copy(w, resp.Body); err != nil {
		panic(http.ErrAbortHandler) // the engine must not mistake a truncated body for a complete one
	}
	return nil
}

func (h *Handler) promise(o api.ImageObject) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.promises) >= maxPromises {
		clear(h.promises)
	}
	h.promises[repositoryOf(o)] = time.Now()
}

func (h *Handler) promised(o api.ImageObject) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.promises[repositoryOf(o)]) < promiseTTL
}

// withPort is a registry with a port in the path of a request, where a colon is not allowed.
var withPort = regexp.MustCompile(`^(.+)_([0-9]{1,5})$`)

// Object returns the object that a request names. Its registry is namespace, which containerd
// sends, or else the first element of the path if that looks like a host, or else Docker Hub.
func Object(urlPath, namespace string) (api.ImageObject, bool) {
	o, ok := api.ImageObjectOf(urlPath)
	if !ok {
		return o, false
	}
	o.Registry = namespace
	if first, rest, more := strings.Cut(o.Repository, "/"); namespace == "" && more && (strings.ContainsAny(first, ".:") || first == "localhost" || withPort.MatchString(first)) {
		o.Registry, o.Repository = withPort.ReplaceAllString(first, "$1:$2"), rest
	}
	if o.Registry == "" {
		o.Registry = api.DockerHub
	}
	o.Registry = api.Registry(o.Registry)
	return o, o.Validate() == nil
}

// refuse answers with an error in the form of the OCI distribution protocol.
func refuse(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	type reason struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	_ = json.NewEncoder(w).Encode(map[string][]reason{"errors": {{code, message}}}) // the engine has gone
}
