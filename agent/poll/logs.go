package poll

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/time/rate"

	"redflag/agent/cluster/nodes"
	"redflag/api"
	"redflag/internal/base/telemetry"
)

const (
	// logBatch is the size in bytes of the lines in one request, before compression to
	// about a tenth.
	logBatch = 128 << 10
	// logChunk is how many bytes are sent at once.
	logChunk = 16 << 10
	// maxLogAck bounds a node's answer in bytes.
	maxLogAck = 4 << 10
)

// Logs sends the machine's log to the node that the agent polls. It starts after a
// poll, so that commands and reports go first, and has a bandwidth limit of its own.
// Lines that no node has accepted stay on disk until the next poll.
type Logs struct {
	id      string // of the agent
	spool   *telemetry.Spool
	out     *telemetry.Output
	client  *nodes.Client
	log     hclog.Logger
	limiter *rate.Limiter
	polled  chan struct{}
}

// OpenLogs opens the spool in the data directory and writes the log to it from now on. It returns
// nil if out is nil, which means that the log stays on this machine.
func OpenLogs(dataDir, id string, out *telemetry.Output, client *nodes.Client, log hclog.Logger) (*Logs, error) {
	if out == nil {
		return nil, nil //nolint:nilnil // no shipper is no error
	}
	spec, _ := api.Spec(api.SettingLogSpool)
	limit, err := api.ParseBytes(spec.Default)
	if err != nil {
		return nil, err
	}
	spool, err := telemetry.OpenSpool(filepath.Join(dataDir, "logs"), int64(limit))
	if err != nil {
		return nil, err
	}
	out.Attach(spool)
	return &Logs{
		id: id, spool: spool, out: out, client: client, log: log,
		limiter: rate.NewLimiter(rate.Inf, logChunk), polled: make(chan struct{}, 1),
	}, nil
}

// Close stops the spooling. Later lines go to standard error only. It does nothing if s is nil.
func (s *Logs) Close() {
	if s != nil {
		s.out.Attach(nil)
		_ = s.spool.Close()
	}
}

// Apply applies the log settings. It does nothing if s is nil.
func (s *Logs) Apply(settings api.Settings) {
	if s == nil {
		return
	}
	s.spool.SetLimit(settings.Bytes(api.SettingLogSpool))
	limit := rate.Inf
	if r := settings.Rate(api.SettingLogRate); r != api.Unlimited {
		limit = rate.Limit(r.BytesPerSecond())
	}
	s.limiter.SetLimit(limit)
}

// wake wakes Run after a successful poll. It does nothing if s is nil.
func (s *Logs) wake() {
	if s == nil {
		return
	}
	select {
	case s.polled <- struct{}{}:
	default:
	}
}

// Run works until ctx ends.
func (s *Logs) Run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.polled:
		}
		if err := s.drain(ctx); err != nil && ctx.Err() == nil {
			// At most one line per poll, which explains the delay once it arrives.
			s.log.Debug("sending the log failed", telemetry.KeyError, err)
		}
	}
}

// drain sends the waiting lines in batches.
func (s *Logs) drain(ctx context.Context) error {
	for {
		lines, first, err := s.spool.Next(logBatch)
		if err != nil || len(lines) == 0 {
			return err
		}
		packed, err := telemetry.PackLines(lines)
		if err != nil {
			return err
		}
		for left := len(packed); left > 0; left -= logChunk {
			if err := s.limiter.WaitN(ctx, min(left, logChunk)); err != nil {
				return err
			}
		}
		if err := s.send(ctx, first, bytes.Count(lines, []byte("\n")), packed); err != nil {
			return err
		}
	}
}

// send sends one batch to the best node. It does not try others: the next poll finds out
// which nodes answer.
func (s *Logs) send(ctx context.Context, first uint64, count int, packed []byte) error {
	order := s.client.Nodes.Ranked()
	if len(order) == 0 {
		return api.Errorf(api.CodeUnavailable, "no node is known")
	}
	q := url.Values{"spool": {s.spool.ID()}, "first": {strconv.FormatUint(first, 10)}, "count": {strconv.Itoa(count)}}
	return s.client.Call(ctx, order[0], func(ctx context.Context, _ api.NodeAddr, c *api.Client) error {
		b, err := c.Exchange(ctx, "/v1/agents/"+s.id+"/logs?"+q.Encode(), "application/zstd", packed, maxLogAck)
		if err != nil {
			return err
		}
		var ack api.LogAck
		if err := json.Unmarshal(b, &ack); err != nil {
			return fmt.Errorf("decode answer: %w", err)
		}
		return s.spool.Ack(min(ack.Acked, first+uint64(count)-1))
	})
}
