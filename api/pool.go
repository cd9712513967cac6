package api

import (
	"strconv"
	"strings"
	"time"
)

// The settings of the agent pool. Its agents carry out server operations that need
// a machine.
const (
	SettingPoolMembers SettingKey = "pool.members"
	SettingPoolPolicy  SettingKey = "pool.policy"
	SettingPoolLease   SettingKey = "pool.lease"
)

var poolSpecs = []SettingSpec{
	{Key: SettingPoolMembers, Type: SettingText, Default: "label:pool=server", Scope: ScopeCluster, Unit: "a selector, such as label:pool=server or region:eu", Check: checkSelector, Description: "agents that carry out server operations"},
	{Key: SettingPoolPolicy, Type: SettingText, Default: "nearest", Scope: ScopeCluster, Unit: "nearest, least_loaded or pinned:AGENT", Check: checkPoolPolicy, Description: "which agent of the pool is chosen; if a pinned agent stops polling, the least loaded one replaces it"},
	{Key: SettingPoolLease, Type: SettingDuration, Default: "2m", Min: "1s", Max: "24h", Scope: ScopeCluster, Description: "how long an agent may be silent before its server operation goes to another agent"},
}

func checkSelector(value string) error {
	_, err := ParseSelector(strings.Fields(value)...)
	return err
}

// The policies for choosing a member of the pool.
const (
	PoolNearest     = "nearest"
	PoolLeastLoaded = "least_loaded"
	poolPinned      = "pinned:"
)

// PoolPinned returns the agent or node that the policy pins, if it pins one.
func PoolPinned(policy string) (agent string, ok bool) { return strings.CutPrefix(policy, poolPinned) }

func checkPoolPolicy(value string) error {
	if agent, ok := PoolPinned(value); ok {
		return CheckID("agent", agent)
	}
	if value != PoolNearest && value != PoolLeastLoaded {
		return Errorf(CodeInvalid, "pool policy %.64q is not known", value).WithHint("use nearest, least_loaded or pinned:ID")
	}
	return nil
}

// PoolMember is the current state of an agent of the pool.
type PoolMember struct {
	Agent    string    `json:"agent"`
	Region   string    `json:"region"`
	LastPoll time.Time `json:"last_poll,omitzero"`
	Load     *int      `json:"load_percent,omitempty"` // the load that the agent has reported
	// Unfit says why the agent cannot be chosen now.
	Unfit string `json:"unfit,omitempty"`
}

// Pool is the agent pool as seen from one region. Members are in the order in which
// they would be chosen.
type Pool struct {
	Policy   string       `json:"policy"`   // how a member is chosen for a task
	Selector string       `json:"selector"` // which agents belong to the pool
	Lease    Duration     `json:"lease"`    // how long a member may be silent before its task goes to another
	Members  []PoolMember `json:"members"`
}

// PoolTask is a server operation that an agent of the pool carries out. Each agent
// that tries it gets a rollout of its own.
type PoolTask struct {
	ID       string       `json:"id"`
	Kind     Kind         `json:"kind"`
	Artifact string       `json:"artifact,omitempty"`
	Version  string       `json:"version,omitempty"`
	State    RolloutState `json:"state"`
	Agent    string       `json:"agent"` // the agent that works on it
	Rollout  string       `json:"rollout"`
	Attempts int          `json:"attempts"` // number of agents that have tried
	// Outcome is the state of the current agent's command.
	Outcome   State     `json:"outcome"`
	CreatedAt time.Time `json:"created_at"`
}

// PoolTaskRequest gives an operation to the pool. The caller chooses the id, so
// that the request can be repeated safely.
type PoolTaskRequest struct {
	ID       string `json:"id"`
	Kind     Kind   `json:"kind"`
	Artifact string `json:"artifact,omitempty"`
	Version  string `json:"version,omitempty"`
	// Region is the preferred region of the agent. It defaults to the region of the
	// node that receives the request.
	Region string `json:"region,omitempty"`
}

// Validate returns a CodeInvalid error if the request cannot be carried out.
func (r *PoolTaskRequest) Validate() error {
	if !ValidID(r.ID) || len(r.ID) > MaxIDLength/2 || strings.Contains(r.ID, ".") {
		return Errorf(CodeInvalid, "task id %.80q is not a valid name", r.ID).WithHint("use up to %d letters, digits, '_' or '-'", MaxIDLength/2)
	}
	if r.Region != "" {
		if err := CheckID("region", r.Region); err != nil {
			return err
		}
	}
	return r.Kind.CheckSubject(r.Artifact, r.Version)
}

const poolPrefix = "pool."

// PoolRollout returns the id of the rollout for the nth agent that tries a task,
// counting from 1.
func PoolRollout(task string, n int) string { return poolPrefix + task + "." + strconv.Itoa(n) }

// SplitPoolRollout is the inverse of PoolRollout.
func SplitPoolRollout(id string) (task string, n int, ok bool) {
	rest, ok := strings.CutPrefix(id, poolPrefix)
	task, count, ok2 := strings.Cut(rest, ".")
	n, err := strconv.Atoi(count)
	return task, n, ok && ok2 && err == nil && n > 0 && PoolRollout(task, n) == id
}
