package apt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
)

// Config configures Run. Every field is required, except PatchSet.
type Config struct {
	// Scheme is http or https.
	Scheme string
	// Own is the program of apt's own transport.
	Own string
	// Socket is the local socket of the agent.
	Socket string
	// PatchSet is the file of the patch set that apt installs, "" for none.
	PatchSet string
	// In and Out are connected to apt.
	In  io.Reader
	Out io.Writer
}

// method is one run of the transport.
type method struct {
	cfg    Config
	agent  *local.Agent
	frozen *frozen // nil without a patch set
	// unknown has the requests for indexes that the patch set does not name, by URI.
	unknown sync.Map

	limit func() api.Rate // this machine's download limit; 0 for none

	// apt's configuration sets these fields. disabled says that an administrator forbids the scheme.
	// direct says that the agent does not apply apt's download limit.
	disabled, direct bool
	// unpacks says that apt asks for unpacked lists at last. ordinary says that it reaches origins as the agent does.
	unpacks, ordinary bool
	bases             *bases // nil until apt has sent its configuration
	earlier           earlier
	private           func(address string) bool // see needsLogin

	// unpacked has the SHA-256 of each list that is ready, by its path. tried has each form with which the agent was asked for one.
	unpacked, tried sync.Map

	current sync.Mutex // held from the start of a file to its end, see transfer
	outMu   sync.Mutex
	ownMu   sync.Mutex
	own     io.WriteCloser
	work    sync.WaitGroup
}

// Run works for apt until that closes In or ctx ends. It starts apt's own transport, which
// gets every message that the agent cannot serve.
func Run(ctx context.Context, cfg Config) error {
	ctx, cancel := context.WithCancel(api.WithCorrelation(ctx, "")) // one ID for all files
	defer cancel()
	m := &method{cfg: cfg, agent: local.New(cfg.Socket)}
	m.limit = sync.OnceValue(func() api.Rate {
		limit, err := m.agent.Limit(ctx)
		if err != nil || limit == api.Unlimited { // the agent is stopped, hangs, or has no limit
			return 0
		}
		return max(0, limit)
	})
	var err error
	if m.frozen, err = readFrozen(cfg.PatchSet); err != nil {
		return err
	}
	own := exec.CommandContext(ctx, cfg.Own)
	own.Stderr, own.Cancel = os.Stderr, func() error { return own.Process.Signal(os.Interrupt) }
	own.WaitDelay = time.Second
	if m.own, err = own.StdinPipe(); err != nil {
		return err
	}
	answers, err := own.StdoutPipe()
	if err != nil {
		return err
	}
	if err := own.Start(); err != nil {
		return fmt.Errorf("start apt's own transport: %w", err)
	}
	relayed := make(chan error, 1)
	go func() { relayed <- m.relay(ctx, answers) }()
	taken := make(chan error, 1)
	go func() { taken <- m.take(ctx) }()
	select {
	case err = <-taken: // apt has finished
		cancel()
	case err = <-relayed: // apt's own transport has ended, which apt must notice
		if err == nil {
			err = errors.New("apt's own transport has ended")
		}
		cancel()
	case <-ctx.Done():
	}
	m.work.Wait()
	for ready := range m.unpacked.Range {
		_ = os.Remove(ready.(string)) //nolint:forcetypeassert // it has only paths
	}
	_ = m.own.Close()
	_ = own.Wait() // its result is in its messages
	return err
}

// relay passes the messages of apt's own transport to apt.
func (m *method) relay(ctx context.Context, from io.Reader) error {
	r := bufio.NewReader(from)
	for {
		msg, err := ReadMessage(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if msg.Code == codeCapabilities && m.limit() > 0 {
			// Otherwise apt starts a transport for each host, and each has the whole limit.
			msg = msg.with("Single-Instance: true")
		}
		if download, ok := msg.fetched(); ok {
			m.agent.ReportFetched(ctx, download)
		}
		if _, ok := m.unknown.Load(msg.Get("URI")); ok && msg.Code == codeDone {
			m.work.Go(func() { m.compare(ctx, msg) })
			continue
		}
		if err := m.tell(msg); err != nil {
			return err
		}
	}
}

// tell sends a message to apt.
func (m *method) tell(msg Message) error {
	m.outMu.Lock()
	defer m.outMu.Unlock()
	_, err := io.WriteString(m.cfg.Out, msg.String())
	return err
}

// forward sends a message to apt's own transport.
func (m *method) forward(msg Message) error {
	m.ownMu.Lock()
	defer m.ownMu.Unlock()
	_, err := io.WriteString(m.own, msg.String())
	return err
}

// take handles the messages of apt.
func (m *method) take(ctx context.Context) error {
	r := bufio.NewReader(m.cfg.In)
	for {
		msg, err := ReadMessage(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if msg.Code == codeConfigure {
			msg = m.configure(ctx, msg)
		}
		if m.disabled && msg.Code == codeAcquire {
			m.fail(msg, "The method '"+m.cfg.Scheme+"' is explicitly disabled via configuration.") // apt's own words
			continue
		}
		if m.frozen != nil && msg.Code == codeAcquire && msg.Get("Expected-SHA256") == "" {
			m.work.Go(func() { m.serveIndex(ctx, msg) })
			continue
		}
		if c, ok := msg.content(); ok && !m.direct && !m.agent.Silent() {
			m.work.Go(func() { m.serve(ctx, msg, c) })
			continue
		}
		if msg.Code == codeAcquire && strings.HasSuffix(msg.Get("URI"), "/InRelease") && m.ordinary && !m.direct && !m.agent.Silent() {
			m.work.Go(func() { m.serveCurrent(ctx, msg) })
			continue
		}
		if err := m.forward(msg); err != nil {
			return err
		}
	}
}
