// Package loopback serves HTTP to programs of this machine that can only use a TCP port. A
// file in the agent's data directory turns the listener on, so that an owner of the machine
// can do that while the agent runs.
//
// It must never listen on an address that other machines can reach.
package loopback

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
	"redflag/internal/net/sockets"
)

const (
	// retry is how often a Listener looks at its file after an error, and without its socket.
	retry = time.Second
	// socketSuffix turns the name of the file into that of a socket. A connection to it says that the file has changed.
	socketSuffix = ".sock"
)

// Listener serves a handler on the address in a file.
type Listener struct {
	// File has the address, as Enable writes it. While it does not exist, no port is open.
	File    string
	Handler http.Handler
	Logger  hclog.Logger
	// Sockets opens the socket beside File. It is optional.
	Sockets sockets.Network
	// Awake reports that the agent is at work anyway. The Listener then reads the file too, because
	// the program that has changed it may not reach the socket, or not know it: a machine keeps its first binary. It is optional.
	Awake *backoff.Signal
}

// Enable turns on the Listener with this file. The address is HOST:PORT, with a loopback
// address as HOST. Other errors than CodeInvalid are those of the disk.
func Enable(file, addr string) error {
	if err := check(addr); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	defer tell(file)
	return durable.WriteFile(file, []byte(addr+"\n"), 0o600)
}

// Disable turns off the Listener with this file. It can be repeated.
func Disable(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	tell(file)
	return nil
}

// tell makes the Listener with this file read it. An agent that does not run reads it when it starts.
func tell(file string) {
	if conn, err := (&net.Dialer{Timeout: retry}).Dial("unix", file+socketSuffix); err == nil {
		_ = conn.Close()
	}
}

// Address returns the address in the file, or "" if the listener is off.
func Address(file string) (string, error) {
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	addr := strings.TrimSpace(string(b))
	return addr, check(addr)
}

func check(addr string) error {
	if ap, err := netip.ParseAddrPort(addr); err != nil || !ap.Addr().IsLoopback() || ap.Port() == 0 {
		return api.Errorf(api.CodeInvalid, "%.100q is not a loopback address with a port", addr).WithHint("write 127.0.0.1:PORT")
	}
	return nil
}

// Run serves until ctx ends. A file that cannot be read and a port that is in use are logged
// once and tried again: the programs have other sources, so the agent goes on.
func (l *Listener) Run(ctx context.Context) error {
	var srv *http.Server
	defer func() { stop(srv) }()
	open, failed := "", ""
	var told backoff.Signal
	var deaf atomic.Bool
	defer l.listen(ctx, &told, &deaf)()
	for round := range backoff.Rounds(ctx, 0, &told, l.Awake) {
		addr, err := Address(l.File)
		if err == nil && addr != open {
			stop(srv)
			srv, open = nil, ""
			if addr != "" {
				if srv, err = l.serve(ctx, addr); err == nil {
					open = addr
					l.Logger.Info("serving programs of this machine", "addr", addr)
				}
			}
		}
		if err != nil && err.Error() != failed {
			l.Logger.Warn("programs of this machine are not served", telemetry.KeyError, err)
		}
		failed = ""
		if err != nil {
			failed = err.Error()
		}
		if err != nil || deaf.Load() {
			round.Within(retry)
		}
	}
	return nil
}

// listen notifies told of each connection to the socket, until stop is called. It sets deaf if the socket
// does not work, for example because its path is too long.
func (l *Listener) listen(ctx context.Context, told *backoff.Signal, deaf *atomic.Bool) (stop func()) {
	path := l.File + socketSuffix
	_ = os.MkdirAll(filepath.Dir(path), 0o700) // Listen fails too
	_ = os.Remove(path)                        // left by a crash, if at all
	ln, err := sockets.Listen(ctx, l.Sockets, &net.ListenConfig{}, "unix", path)
	if err != nil {
		deaf.Store(true)
		return func() {}
	}
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			_ = conn.Close()
			told.Notify()
		}
		deaf.Store(true)
		told.Notify()
	}()
	return func() { _ = ln.Close() }
}

func (l *Listener) serve(ctx context.Context, addr string) (*http.Server, error) {
	ln, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	srv := &http.Server{
		Handler: l.Handler, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: l.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	go func() {
		if err := srv.Serve(ln); !errors.Is(err, http.ErrServerClosed) {
			l.Logger.Warn("programs of this machine are no longer served", telemetry.KeyError, err)
		}
	}()
	return srv, nil
}

func stop(srv *http.Server) {
	if srv != nil {
		_ = srv.Close()
	}
}
