package replica

import (
	"context"
	"iter"
	"path/filepath"
	"time"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/internal/base/backoff"
	"redflag/internal/base/telemetry/otlp"
)

// Replica gives access to the replicated state. It is safe for concurrent use.
type Replica struct {
	Self
	// Cluster is this node's member of the Raft cluster.
	Cluster *consensus.Cluster
	// Export receives the traces of changes and commands.
	Export *otlp.Exporter
	// GiveWay has the functions with which MakeRoom deletes files, those for the cheapest files first. Each is called with the
	// number of bytes that should be free. It must be set before Replica is shared.
	GiveWay []func(ctx context.Context, size int64)
}

// DataFormat is the format of a node's data directory, see durable.UseFormat.
const DataFormat = 1

// Self describes a node. It is known before the node has a replicated state.
type Self struct {
	ID, Region string
	// Version is the version of this binary.
	Version string
	// DataDir is the directory of all files of the node.
	DataDir string
	// MeshAddr is the host:port at which other machines reach this node's mesh port.
	MeshAddr string
	// Speedup divides the pauses of background tasks. It is 0, which counts as 1, except in tests.
	Speedup int
}

// Pause returns how long a background task waits between two rounds: usual, unless a test has
// set Speedup. Timeouts must not use it, because a busy machine answers no faster in a test.
func (s Self) Pause(usual time.Duration) time.Duration {
	return usual / time.Duration(max(s.Speedup, 1))
}

// maxLeisure is the largest factor of Leisurely.
const maxLeisure = 10

// Leisurely returns the time between two looks at what no change reports. usual is that for the default of
// poll.idle, one minute. The less often agents poll, the older a node's news are anyway, so the time grows with it.
func (rp *Replica) Leisurely(usual time.Duration) time.Duration {
	minutes := rp.State().Settings().Duration(api.SettingPollIdle) / time.Minute
	return usual * time.Duration(min(max(1, int(minutes)), maxLeisure))
}

// Settle is the usual pause of Rounds: such a loop runs at most five times a second.
const Settle = 200 * time.Millisecond

// Rounds is backoff.Rounds for a background task that follows the replicated state, and the other signals.
// Ticks change the state too, so the task also runs four times an hour while there is a leader, and after the
// leader's clock has jumped.
func (rp *Replica) Rounds(ctx context.Context, pause time.Duration, others ...*backoff.Signal) iter.Seq[*backoff.Round] {
	return backoff.Rounds(ctx, rp.Pause(pause), append(others, rp.Cluster.Changes())...)
}

// Await returns nil once a condition on the replicated state holds, or ctx's error if ctx ends first.
func (rp *Replica) Await(ctx context.Context, holds func() bool) error {
	for range rp.Rounds(ctx, Settle) {
		if holds() {
			return nil
		}
	}
	return ctx.Err()
}

// LeaderTime estimates the present time of the leader's clock, which decides when leases
// expire. It is zero if the node has not heard from a leader for a day.
func (rp *Replica) LeaderTime() time.Time {
	age := rp.Cluster.SinceTick()
	if age > 24*time.Hour {
		return time.Time{}
	}
	return rp.State().LastTick().Add(age)
}

// Propose replicates a change, and returns when this node has applied it. If the state
// machine has refused a record of the entry, the error of the first such record is returned.
// The change contains the operator's request of ctx: see WithRequest.
func (rp *Replica) Propose(ctx context.Context, typ state.EntryType, entry any) (state.Result, error) {
	began := time.Now()
	res, signed, err := rp.propose(ctx, typ, entry)
	if api.CodeOf(err) == api.CodeUnavailable && rp.Leaderless() {
		err = api.Errorf(api.CodeUnavailable, "node %s %s, so it cannot make changes", rp.ID, rp.Silence()).
			WithHint("nothing was changed; use a node that reaches most voters, or repeat this when the link is back; redflag health says what still works")
	}
	rp.traceApply(ctx, began, entry, res.Index, err)
	if signed && err == nil {
		RequestOf(ctx).Recorded = true
	}
	return res, err
}

// propose proposes a change, with the operator's request of ctx if there is one.
func (rp *Replica) propose(ctx context.Context, typ state.EntryType, entry any) (res state.Result, signed bool, err error) {
	signedType, change, err := rp.sign(ctx, typ, entry)
	if err != nil {
		return res, false, err
	}
	if res, err = rp.Cluster.Propose(ctx, signedType, change); err == nil {
		err = res.Err()
	}
	return res, signedType == state.TypeSigned, err
}

// Leaderless reports whether this node knows no leader, and its state is out of date.
func (rp *Replica) Leaderless() bool { return rp.Cluster.Stale() > MaxStale && !rp.Cluster.HasLeader() }

// Silence describes since when this node has not heard from a leader, also across restarts.
func (rp *Replica) Silence() string {
	at := rp.State().LastTick()
	if at.IsZero() {
		return "has not heard from a leader since it started"
	}
	return "has had no leader since " + at.UTC().Format(time.DateTime+" MST")
}

// CertificateLife returns the validity of new certificates with the given settings.
func CertificateLife(s api.Settings) time.Duration { return s.Duration(api.SettingCertificateLife) }

// CertificateLife returns the validity of certificates that are signed now.
func (rp *Replica) CertificateLife() time.Duration { return CertificateLife(rp.State().Settings()) }

// Path returns the path of a file in the data directory.
func (s Self) Path(elem ...string) string {
	return filepath.Join(append([]string{s.DataDir}, elem...)...)
}

// State returns the replicated state, up to the last log entry that this node has applied.
func (rp *Replica) State() *state.Machine { return rp.Cluster.State() }

// The purposes of sealed secrets. A secret can be decrypted with its own purpose only.
const (
	SealCA     = "cluster-ca"
	SealOnline = "tuf-online"
)

// PollBudget returns the number of polls per second that this node should answer at most.
func (rp *Replica) PollBudget() int {
	return int(rp.Settings().Int(api.SettingPollBudget))
}

// MaxStale is the time without a tick of a leader after which a node's state counts as out of date.
// The node then sends no commands, and its agents look for another node.
const MaxStale = 30 * time.Second

// CommandContext returns ctx with the correlation ID of the operator's request that has
// created the command.
func (rp *Replica) CommandContext(ctx context.Context, commandID string) context.Context {
	if rollout, _, ok := api.SplitCommandID(commandID); ok {
		if id := rp.State().CorrelationIDOf(rollout); id != "" {
			return api.WithCorrelation(ctx, id)
		}
	}
	return ctx
}

// Rollout returns a rollout, or an error with CodeNotFound.
func (rp *Replica) Rollout(id string) (api.Rollout, error) {
	rollout, ok := rp.State().Rollout(id)
	if !ok && rp.behind() {
		return rollout, api.Errorf(api.CodeUnavailable, "node %s has not caught up with the cluster yet, and does not know rollout %q", rp.ID, id).
			WithHint("try again in a few seconds, or use another node")
	}
	if !ok {
		return rollout, NoRollout(id)
	}
	rollout.Describe(time.Now())
	return rollout, nil
}

// NoRollout returns the error for a rollout that does not exist.
func NoRollout(id string) error {
	return api.Errorf(api.CodeNotFound, "there is no rollout %q", id).WithHint("list the rollouts: redflag rollout list")
}

// behind reports whether the state may lack changes that other nodes have acknowledged: after
// a start, and without a leader.
func (rp *Replica) behind() bool {
	if rp.Cluster.IsLeader() {
		return false
	}
	st := rp.Cluster.Status()
	return rp.Cluster.Stale() > MaxStale || st.AppliedIndex < st.CommitIndex
}

// Settings returns the effective settings of this node.
func (rp *Replica) Settings() api.Settings {
	return rp.State().SettingsFor(api.SettingsTarget{Node: rp.ID, Region: rp.Region})
}

// CountAgents returns the number of enrolled agents that match the selector, by region.
func (rp *Replica) CountAgents(selector api.Selector) map[string]int {
	counts := map[string]int{}
	for _, a := range rp.State().AgentsOf(rp.State().Selected(selector)) {
		counts[a.Region]++
	}
	return counts
}

// Founded returns the identity and keys of the cluster. It returns an error with
// CodeUnavailable until this node has received them after joining.
func (rp *Replica) Founded() (state.Cluster, error) {
	cluster, ok := rp.State().Cluster()
	if !ok {
		return cluster, api.Errorf(api.CodeUnavailable, "node %s has not received the state of the cluster yet", rp.ID).
			WithHint("try again later, or use another node")
	}
	return cluster, nil
}
