// Package status tells the people at a machine what its agent knows, through a socket in the data directory.
//
// It must never need a node, and never take input from the socket.
package status

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/internal/base/backoff"
	"redflag/internal/net/sockets"
)

const (
	fileSocket = "status.sock"
	patience   = 20 * time.Second
	maxAnswer  = 1 << 20
)

// Status is what an agent knows.
type Status struct {
	// Stopped says that the agent does not run. Only Scan, Commands, LastChange and Error are then known.
	Stopped   bool           `json:"stopped,omitempty"`
	Agent     string         `json:"agent"`
	Region    string         `json:"region"`
	Version   string         `json:"version"`
	Contact   Contact        `json:"contact"`
	Readiness *api.Readiness `json:"readiness,omitempty"`
	// Scan is the last one, without its lists.
	Scan *api.Inventory `json:"scan,omitempty"`
	// Closed is set while windows or a freeze allow no change.
	Closed     *api.Wait `json:"closed,omitempty"`
	Commands   []Command `json:"commands,omitempty"` // the unfinished ones
	LastChange *Command  `json:"last_change,omitempty"`
	// Error says what the agent could not read.
	Error string `json:"error,omitempty"`
}

// Contact is how the polls have gone since the agent started.
type Contact struct {
	// Node has answered last, at the time At.
	Node string    `json:"node,omitempty"`
	At   time.Time `json:"at,omitzero"`
	// Error is that of the last poll.
	Error string `json:"error,omitempty"`
}

// Command is something that the machine does or has done.
type Command struct {
	ID    string    `json:"id"`
	What  string    `json:"what"`
	State api.State `json:"state"`
	// Detail is the phase, what the command waits for, or why it has failed.
	Detail     string    `json:"detail,omitempty"`
	FinishedAt time.Time `json:"finished_at,omitzero"`
}

// Serve answers each connection with the current status, until ctx ends. The caller holds the lock of dataDir.
func Serve(ctx context.Context, network sockets.Network, dataDir string, current func() Status) error {
	path := filepath.Join(dataDir, fileSocket)
	_ = os.Remove(path) // left by a crash, if at all
	ln, err := sockets.Listen(ctx, network, &net.ListenConfig{}, "unix", path)
	if err != nil {
		return err
	}
	defer ln.Close()
	stop := context.AfterFunc(ctx, func() { _ = ln.Close() })
	defer stop()
	for ctx.Err() == nil {
		conn, err := ln.Accept()
		if err != nil { // too many open files, for example
			backoff.Sleep(ctx, time.Second)
			continue
		}
		// Read reports an answer that is late or cut.
		_ = conn.SetDeadline(time.Now().Add(patience))
		_ = json.NewEncoder(conn).Encode(current())
		_ = conn.Close()
	}
	return nil
}

// Read asks the agent that runs on dataDir.
func Read(ctx context.Context, dataDir string) (*Status, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dataDir, fileSocket))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })
	defer stop()
	var s Status
	if err := json.NewDecoder(io.LimitReader(conn, maxAnswer)).Decode(&s); err != nil {
		return nil, fmt.Errorf("read the answer: %w", err)
	}
	return &s, nil
}
