package consensus

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"redflag/consensus/state"
)

// Config configures a Cluster. Fields without a default are required.
type Config struct {
	// NodeID is the node's permanent id.
	NodeID string
	// Addr is the address of Listener for the other nodes, in the form that Dial
	// accepts.
	Addr string
	// Dir is the directory of the log, the snapshots and the state. It is created if
	// missing.
	Dir string
	// Listener accepts connections of peers that the caller has authenticated.
	// Close closes it.
	Listener net.Listener
	// Dial connects to the Listener at addr. It must fail if the node there is not
	// id: Raft's messages do not name their recipient, so another node at an old
	// address would acknowledge them.
	Dial func(ctx context.Context, id, addr string) (net.Conn, error)
	// Address returns the present address of a node as the caller knows it, or "". After
	// nodes have moved, the replicated state has their old addresses until there is a
	// leader. If Address is nil, only the state is used.
	Address func(id string) string
	// Forward sends a proposal to the leader's HandleForward and returns the
	// response. The error's code decides what Propose does: it retries after
	// CodeUnavailable, CodeBehind and CodeRateLimited, which mean that nothing was
	// proposed; it returns CodeDenied and CodeUnauthenticated; any other error
	// means that the outcome is unknown. If Forward is nil, only the leader can
	// propose.
	Forward func(ctx context.Context, leaderID, leaderAddr string, body []byte) ([]byte, error)
	// Timeout is both the heartbeat and the election timeout. It should be 10 times
	// the longest round trip between voters; the default is 1 s. The leader's lease
	// is half of it.
	Timeout time.Duration
	// SuperviseEvery is how often Supervise checks the other nodes; it promotes or
	// removes them at every second check. The default is Timeout.
	SuperviseEvery time.Duration
	// SnapshotThreshold is the number of new log entries after which Raft takes a
	// snapshot, 16,384 by default. Four times as many entries are kept behind the
	// snapshot; a follower that is further behind receives the snapshot.
	SnapshotThreshold uint64
	// Level is the newest entry level that this node announces; the cluster uses a
	// level once every node has announced it. The default is state.Level.
	Level int
	// DowngradeFile is where the node saves a snapshot before it announces a higher level than the
	// cluster uses. If it is "", the node saves none.
	DowngradeFile string
	// KeepFree is how many bytes that snapshot must leave free on its disk. The default is 0.
	KeepFree int64
	// Sign signs text with this node's key, and also returns the public key (PKIX DER). If Sign is
	// nil, the node announces no level.
	Sign func(text []byte) (publicKey, signature []byte)
	// Now is the clock that stamps entries on the leader. The default is time.Now.
	Now func() time.Time
	// Applied is called for each requested change once this node has applied it,
	// with the correlation id of the request. Raft waits for it, so it must be
	// quick.
	Applied func(index uint64, what, correlation string)
	// Ended is called on the leader with the commands that a change has finished,
	// so that each is counted once. It must be quick as well.
	Ended func([]state.Outcome)
	// Logger also receives the logs of Raft. The default discards them.
	Logger hclog.Logger

	stateFS vfs.FS // replaced by tests that simulate a loss of power
}

const (
	defaultTimeout           = time.Second
	defaultSnapshotThreshold = 16 << 10
	trailingFactor           = 4 // see hashicorp/raft #697
	snapshotInterval         = 30 * time.Second
)

func (c Config) withDefaults() (Config, error) {
	if c.NodeID == "" || c.Addr == "" || c.Dir == "" || c.Listener == nil || c.Dial == nil {
		return c, errors.New("consensus needs a node id, an address, a directory, a listener and a dialer")
	}
	return c.filled(), nil
}

// filled returns c with its defaults.
func (c Config) filled() Config {
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	if c.SuperviseEvery == 0 {
		c.SuperviseEvery = c.Timeout
	}
	if c.SnapshotThreshold == 0 {
		c.SnapshotThreshold = defaultSnapshotThreshold
	}
	if c.Level == 0 {
		c.Level = state.Level
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.stateFS == nil {
		c.stateFS = vfs.Default
	}
	return c
}

func (c Config) raft(notify chan<- bool) *raft.Config {
	r := raft.DefaultConfig()
	r.LocalID = raft.ServerID(c.NodeID)
	r.HeartbeatTimeout = c.Timeout
	r.ElectionTimeout = c.Timeout
	r.LeaderLeaseTimeout = c.Timeout / 2
	r.SnapshotThreshold = c.SnapshotThreshold
	r.SnapshotInterval = snapshotInterval
	r.TrailingLogs = trailingFactor * c.SnapshotThreshold
	r.NotifyCh = notify
	r.Logger = quiet{c.Logger.Named("raft")}
	// The state is on disk already. storage.catchUp restores the newest snapshot if
	// the state is older.
	r.NoSnapshotRestoreOnStart = true
	r.NoLegacyTelemetry = true
	return r
}
