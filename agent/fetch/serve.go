package fetch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/secreturl"
	"redflag/internal/base/telemetry"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/net/meter"
	"redflag/internal/net/sockets"
	"redflag/p2p/contentstore"
)

const (
	// answerWait is how long the agent holds a request for content that it is fetching. A
	// package manager that gets no answer for longer fetches by itself.
	answerWait = time.Second
	// maxRequest bounds the body of a local request, in bytes.
	maxRequest = 64 << 10
)

// Socket returns the path of the local socket of the agent with this data directory. Only
// the agent's user and root can open its directory.
func Socket(dataDir string) string { return filepath.Join(dataDir, "mirror", "socket") }

// CommandSocket returns the path of the socket for the package managers that the agent itself runs. It has the same routes.
func CommandSocket(dataDir string) string {
	return filepath.Join(dataDir, "mirror", local.CommandSocket)
}

// Run serves package managers on the local sockets until ctx ends.
func (f *Fetcher) Run(ctx context.Context) error {
	go f.cache.store.Run(ctx)
	go f.sticks.maintain(ctx)
	go f.rebuilds.expireInterrupted(ctx)
	go f.usage.report(ctx, f.sendUsage)
	var servers sync.WaitGroup
	servers.Go(func() { f.serve(ctx, f.forCommands, f.routes(true)) })
	servers.Go(func() { f.serve(ctx, f.listen(ctx, Socket(f.cfg.DataDir)), f.routes(false)) })
	servers.Wait()
	<-ctx.Done()
	return nil
}

// localDownload returns the download for a package manager's request. forCommand says that the request has come through
// CommandSocket, and not from a person.
func localDownload(forCommand bool, file File) *download {
	if forCommand {
		return commandDownload(meter.Packages, file)
	}
	return &download{purpose: file.purpose()}
}

// routes returns the handler of a local socket. forCommand says that only the agent's own commands use that socket.
func (f *Fetcher) routes(forCommand bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+contentstore.PathContents, func(w http.ResponseWriter, r *http.Request) { f.requestContent(w, r, forCommand) })
	mux.HandleFunc("GET "+contentstore.PathContents+"/{sha256}", f.cache.sendContent)
	mux.HandleFunc("PUT "+contentstore.PathContents+"/{sha256}", f.cache.storeUpload)
	mux.HandleFunc("POST "+local.PathLinkIn, jsonHandler(f.cache.addHardLink))
	mux.HandleFunc("POST "+local.PathLinkOut, jsonHandler(f.cache.createHardLink))
	mux.HandleFunc("POST "+local.PathOrigin, jsonHandler(retryAfterOutages(f, forCommand, f.currentIndex)))
	mux.HandleFunc("POST "+deltaproto.PathIndex, jsonHandler(retryAfterOutages(f, forCommand, f.indexPatch)))
	mux.HandleFunc("GET "+local.PathLimit, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, f.cfg.Limits.Download(), nil) })
	mux.HandleFunc("GET "+local.PathDeltas, func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, f.rebuilds.checkDeltaPaysOff(1<<20, deltaproto.ExpectedSaving(1<<20), true) == nil, nil)
	})
	mux.HandleFunc("POST "+local.PathLimit, f.limitRate)
	mux.HandleFunc("POST "+local.PathRepository, func(w http.ResponseWriter, r *http.Request) {
		f.fromRepository(w, r, localDownload(forCommand, File{}))
	})
	mux.HandleFunc("POST "+local.PathFetched, jsonHandler(f.countDirectDownload))
	f.sticks.addLocalRoutes(mux)
	return mux
}

// listen opens a socket, or returns nil. Without the socket, package managers fetch by themselves, so a failure is
// logged and does not stop the agent.
func (f *Fetcher) listen(ctx context.Context, path string) net.Listener {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by a crash; the agent holds the lock of the directory
		f.log.Warn("old socket not removed", telemetry.KeyError, err)
	}
	ln, err := sockets.Listen(ctx, f.cfg.Sockets, &net.ListenConfig{}, "unix", path)
	if err != nil {
		f.log.Warn("package managers are not served: socket not opened", "path", path, telemetry.KeyError, err)
		return nil
	}
	return ln
}

// serve answers on a socket, if it is open, until ctx ends.
func (f *Fetcher) serve(ctx context.Context, ln net.Listener, routes http.Handler) {
	if ln == nil {
		return
	}
	srv := &http.Server{
		Handler: routes, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: f.log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
		f.log.Warn("package managers are no longer served", telemetry.KeyError, err)
	}
}

// requestContent handles a package manager's request for a file. It starts or joins the download, and answers with its state.
func (f *Fetcher) requestContent(w http.ResponseWriter, r *http.Request, forCommand bool) {
	var c local.Request
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&c)
	if err == nil {
		err = c.Validate()
	}
	if err != nil {
		writeJSON(w, nil, api.Errorf(api.CodeInvalid, "%v", err))
		return
	}
	if slices.ContainsFunc(c.Origins, secreturl.HasSecretPath) { // the package manager then fetches the file itself
		writeJSON(w, nil, api.Errorf(api.CodeDenied, "the address has a secret, which nodes must not get"))
		return
	}
	ctx := api.WithCorrelation(r.Context(), api.CorrelationFromHeader(r.Header))
	file := requestedFile(c)
	file.Origin = f.webOrigin(c)
	state, err := f.startOrJoin(ctx, localDownload(forCommand, file), file)
	if err != nil && r.Context().Err() == nil && c.List == nil && !errors.Is(err, contentstore.ErrHeld) {
		f.usage.record(meter.Packages, api.MirrorUsage{Refused: 1})
	}
	writeJSON(w, state, err)
}

// limitRate applies a package manager's download rate limit to the whole machine, for as long as the HTTP request stays open.
func (f *Fetcher) limitRate(w http.ResponseWriter, r *http.Request) {
	bits, err := strconv.ParseInt(r.URL.Query().Get("bits"), 10, 64)
	if err != nil || bits <= 0 {
		writeJSON(w, nil, api.Errorf(api.CodeInvalid, "the limit is not a number of bits per second"))
		return
	}
	release := f.cfg.Limits.Slow(api.Rate(bits))
	defer release()
	if http.NewResponseController(w).Flush() == nil {
		<-r.Context().Done()
	}
}

// jsonHandler returns a handler that answers a small request in JSON with the result of handle.
func jsonHandler[In, Out any](handle func(context.Context, In) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxRequest)).Decode(&in); err != nil {
			writeJSON(w, nil, api.Errorf(api.CodeInvalid, "%v", err))
			return
		}
		out, err := handle(r.Context(), in)
		writeJSON(w, out, err)
	}
}

// writeJSON writes a value or an error in the form that api.Client reads.
func writeJSON(w http.ResponseWriter, value any, err error) {
	status := http.StatusOK
	if err != nil {
		e, ok := errors.AsType[*api.Error](err)
		if !ok {
			e = api.Errorf(api.CodeUnavailable, "%v", err)
		}
		status = e.Code.HTTPStatus()
		if code := local.RefusalCode(err); code != "" {
			e = api.Errorf(code, "%v", err) // the package manager's helper may be the machine's first binary, which may go by the text
		}
		value = e
	}
	b, err := json.Marshal(value)
	if err != nil {
		status = http.StatusInternalServerError
		b = fmt.Appendf(nil, `{"code":%q}`, api.CodeInternal)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(b)
}
