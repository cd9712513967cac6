package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"redflag/node/longpoll"
	"redflag/node/web"
	"redflag/trust/pki"
)

func (n *Node) serveAPI(ctx context.Context, ln net.Listener) error {
	routes := n.apiRoutes()
	switch {
	case n.cfg.APICert != "":
		if err := n.apiCert.open(n.cfg.APICert, n.cfg.APIKey); err != nil {
			return fmt.Errorf("load the API certificate: %w", err)
		}
		ln = tls.NewListener(ln, n.apiCert.beside(n.identity.Credentials().ServerTLS(pki.ALPNHTTP)))
	case !n.cfg.apiIsLoopback():
		ln = tls.NewListener(ln, n.identity.Credentials().ServerTLS(pki.ALPNHTTP))
	default:
		routes = n.web.OnlyHosts(n.cfg.APINames, routes)
	}
	return n.serveHTTP(ctx, ln, routes, nil)
}

func (n *Node) serveHTTP(ctx context.Context, ln net.Listener, h http.Handler, watch func(net.Conn, http.ConnState)) error {
	var unused sync.Map // connections that have carried no request yet
	srv := &http.Server{
		Handler: h, ReadHeaderTimeout: 10 * time.Second, ReadTimeout: web.BodyTimeout, IdleTimeout: 10 * time.Minute, MaxHeaderBytes: 16 << 10,
		ErrorLog:    n.log.Named("http").StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
		BaseContext: func(net.Listener) context.Context { return longpoll.UntilDone(ctx) },
		ConnContext: web.WithWire,
		ConnState: func(c net.Conn, s http.ConnState) {
			if s == http.StateNew {
				unused.Store(c, nil)
			} else if _, first := unused.LoadAndDelete(c); s == http.StateActive { // in the connection's own goroutine
				if first {
					growStackForCommand(false)
				}
				growStack(false)
			}
			if watch != nil {
				watch(c, s)
			}
		},
	}
	// HTTP clients keep spare connections. Shutdown would wait five seconds for their first
	// request, and then refuse to serve it.
	srv.RegisterOnShutdown(func() {
		for c := range unused.Range {
			_ = c.(net.Conn).Close()
		}
	})
	failed := make(chan error, 1)
	go func() { failed <- srv.Serve(ln) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	// Active requests must finish before the parts that they use stop.
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := srv.Shutdown(ending); err != nil {
		_ = srv.Close()
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// growStack gives a goroutine the stack that a poll needs. The runtime would double it twice deep inside the request,
// where there are many frames to move. The frame is reserved even without use, which saves clearing it.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [8 << 10]byte
		runtime.KeepAlive(&frame)
	}
}

// growStackForCommand is growStack for a poll that reads the store. On a busy node, most new connections carry one.
//
//go:noinline
func growStackForCommand(use bool) {
	if use {
		var frame [16 << 10]byte
		runtime.KeepAlive(&frame)
	}
}
