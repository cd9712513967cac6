// Package journal is the agent's memory on disk: the commands that it has received, and
// the reports that no node has accepted yet. It must never lose a report, and never
// return a finished command as a new one.
package journal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"
	bolt "go.etcd.io/bbolt"

	"redflag/agent/host/soak"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/api"
	"redflag/trust"
)

// maxFinished is how many finished commands are remembered, so that a repeated command is
// answered and not run again.
const maxFinished = 1024

// Buckets of the database.
var (
	bucketCommands = []byte("commands") // command ID → entry
	bucketHeld     = []byte("held")     // sequence → ID of an unfinished command
	bucketFinished = []byte("ended")    // sequence → ID of a finished command
	bucketOutbox   = []byte("outbox")   // sequence → report that no node has accepted yet
)

// Entry is the journal's record of one command.
type Entry struct {
	Command api.Command `json:"command"`
	// State is leased while the command waits, then running, then its terminal state.
	State api.State `json:"state"`
	// HeldKey is the command's key in bucketHeld.
	HeldKey []byte `json:"held_key"`
	// Install is the progress of the install, with the versions before and after it.
	// After a crash they can no longer be read from the machine.
	Install  *install.Progress `json:"install,omitempty"`
	Transfer api.Transfer      `json:"transfer"`
	// Reboot is set before the machine restarts, and Ran before a module starts: neither
	// is done twice.
	Reboot *Reboot `json:"reboot,omitempty"`
	Ran    bool    `json:"ran,omitempty"`
	// Fetching is the signed target of a download that has begun, so that a stick can finish it without a node.
	Fetching *trust.Target `json:"fetching,omitempty"`
	// Fetched is set once the payload is verified and on disk, and Prefetched once its packages or images are too.
	Fetched    *Fetched `json:"fetched,omitempty"`
	Prefetched bool     `json:"prefetched,omitempty"`
	// OnlyHooks is set for a rollback that has found the one before it done, except for its hooks.
	OnlyHooks bool `json:"only_hooks,omitempty"`
	// BeganEarly is set for a rollback that has begun outside of its window, until it is allowed to reboot.
	BeganEarly bool `json:"began_early,omitempty"`
	// Pinned has the sizes of the packages and lists that the mirror keeps for the command, by SHA-256.
	Pinned map[string]int64 `json:"pinned,omitempty"`
	// Skipped is install.Job.Skipped of that fetch.
	Skipped int `json:"skipped,omitempty"`
	// Worked is how much of its timeout the command had used up when it last began to wait.
	Worked time.Duration `json:"worked,omitempty"`
	Leave  Leave         `json:"leave,omitzero"`
	// Hooked says that the hooks have been called before the change, and not yet after it.
	Hooked bool `json:"hooked,omitempty"`
	// HookFailure says how a hook has failed while the restart of an install was put off.
	HookFailure string `json:"hook_failure,omitempty"`
	// Soak is set before a change that may be followed by a soak.
	Soak *soak.Record `json:"soak,omitempty"`
	// Containers is set before a change that may reboot a machine with Podman.
	Containers *Containers `json:"containers,omitempty"`
	// Repair is set for a rollback that the agent has ordered itself.
	Repair *Repair `json:"repair,omitempty"`
	// Contact is set before a change that a node must confirm.
	Contact *Contact `json:"contact,omitempty"`
	// Final is the report of the terminal state.
	Final *api.Report `json:"final,omitempty"`
	// Refused is the report that the command continues although an operator cancelled it.
	Refused *api.Report `json:"refused,omitempty"`
	// Deadline is the command's deadline by this machine's clock. It does not count if the command has terms.
	Deadline time.Time         `json:"deadline,omitzero"`
	Log      *api.ExecutionLog `json:"log,omitempty"`

	// Inventory is sent with the final report, which also stores it.
	Inventory *api.Inventory `json:"-"`
}

// Fetched is a downloaded payload, with the signed target that it belongs to.
type Fetched struct {
	Target trust.Target    `json:"target"`
	Record versions.Record `json:"record"`
}

// Leave is what the nodes have said about a command that waits.
type Leave struct {
	// Alone allows the change without another answer, unless Refusal says why it must not begin.
	Alone   bool         `json:"alone,omitempty"`
	Refusal string       `json:"refusal,omitempty"`
	Code    api.WaitCode `json:"code,omitempty"` // of Refusal
}

// Reboot records that a command restarts the machine. It is written before the reboot
// command runs, so that this happens at most once.
type Reboot struct {
	BootID string    `json:"boot_id"` // before the reboot
	At     time.Time `json:"at"`
}

// Containers names those of Podman that the agent has to start in any boot other than BootID.
type Containers struct {
	Names  []string `json:"names"`
	BootID string   `json:"boot_id"`
}

// Journal stores commands and reports. Every change is on disk when its method returns.
// Journal is safe for concurrent use.
type Journal struct {
	db *bolt.DB

	mu      sync.Mutex
	settled []string // IDs of reports that a full or read-only disk keeps in the outbox
}

// Close closes the database.
func (j *Journal) Close() error { return j.db.Close() }

// Accepted says what Accept did with the commands of a poll.
type Accepted struct {
	New      int // commands that the journal did not have
	Repeated int // finished commands, whose final reports are sent again
	// Replayed are the IDs of repeated commands whose final report a node has already
	// accepted. No node has a reason to send them again.
	Replayed []string
}

// Accept stores the commands of a poll. It ignores those that are already waiting or
// running.
func (j *Journal) Accept(cmds []api.Command) (out Accepted, err error) {
	if len(cmds) == 0 {
		return out, nil
	}
	err = j.write(func(tx *bolt.Tx) error {
		for _, cmd := range cmds {
			e, err := getEntry(tx, cmd.ID)
			switch {
			case err != nil:
				return err
			case e == nil:
				out.New++
				err = add(tx, &Entry{Command: cmd})
			case e.Final != nil:
				out.Repeated++
				var again bool
				if again, err = enqueueOnce(tx, *e.Final); again {
					out.Replayed = append(out.Replayed, cmd.ID)
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return Accepted{}, fmt.Errorf("journal commands: %w", err)
	}
	return out, nil
}

func add(tx *bolt.Tx, e *Entry) error {
	key, err := appendTo(tx.Bucket(bucketHeld), []byte(e.Command.ID))
	if err != nil {
		return err
	}
	e.State, e.HeldKey, e.Deadline = api.StateLeased, key, e.Command.Deadline
	return putEntry(tx, e)
}

// Irreversible reports whether the command may have changed the machine, so that it can
// no longer be cancelled.
func (e *Entry) Irreversible() bool { return e.Install.Begun() || e.Ran || e.Reboot != nil }

// Get returns the entry of a command, or nil.
func (j *Journal) Get(commandID string) (e *Entry, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		e, err = getEntry(tx, commandID)
		return err
	})
	return e, err
}

// Held returns the IDs of the unfinished commands, the oldest first.
func (j *Journal) Held() (ids []string, err error) {
	err = j.db.View(func(tx *bolt.Tx) error {
		return tx.Bucket(bucketHeld).ForEach(func(_, id []byte) error {
			ids = append(ids, string(id))
			return nil
		})
	})
	return ids, err
}

// Start marks e as running and enqueues the report of this, both once even across
// restarts. It returns ErrFinished if the command has been cancelled since e was read.
func (j *Journal) Start(e *Entry) error {
	return j.write(func(tx *bolt.Tx) error {
		now, err := getEntry(tx, e.Command.ID)
		if err != nil {
			return err
		}
		if now != nil && now.Final != nil {
			return ErrFinished
		}
		if e.State == api.StateRunning {
			return nil
		}
		e.State = api.StateRunning
		if err := putEntry(tx, e); err != nil {
			return fmt.Errorf("journal command %s: %w", e.Command.ID, err)
		}
		if e.Repair != nil {
			return nil
		}
		return enqueue(tx, newReport(e.Command.ID, api.StateRunning))
	})
}

// Save stores changes of e.
func (j *Journal) Save(e *Entry) error { return j.update(e, nil) }

// Finish gives e its terminal state and enqueues the final report.
func (j *Journal) Finish(e *Entry, state api.State, failure *api.Failure) error {
	report := newReport(e.Command.ID, state)
	report.Failure = failure
	report.Log = e.Log.Trim(state == api.StateSucceeded)
	if e.Transfer != (api.Transfer{}) {
		transfer := e.Transfer
		report.Transfer = &transfer
	}
	final := report // sent again for a repeated command, without the inventory
	report.Inventory = e.Inventory.Trim()
	e.State, e.Final, e.Log = state, &final, nil
	return j.update(e, func(tx *bolt.Tx) error {
		if err := retire(tx, e); err != nil {
			return err
		}
		if e.Repair != nil {
			return nil
		}
		return enqueueScan(tx, report)
	})
}

// Drop forgets e, which has changed nothing, because the cluster refuses the report that it
// runs. A cluster that was restored from a snapshot sends it again, and then it runs.
func (j *Journal) Drop(e *Entry) error {
	err := j.write(func(tx *bolt.Tx) error {
		return errors.Join(tx.Bucket(bucketHeld).Delete(e.HeldKey), tx.Bucket(bucketCommands).Delete([]byte(e.Command.ID)))
	})
	if err != nil {
		return fmt.Errorf("drop command %s from journal: %w", e.Command.ID, err)
	}
	return nil
}

// retire moves e from the unfinished to the finished commands, and removes the oldest of
// those.
func retire(tx *bolt.Tx, e *Entry) error {
	if err := tx.Bucket(bucketHeld).Delete(e.HeldKey); err != nil {
		return err
	}
	ended := tx.Bucket(bucketFinished)
	if _, err := appendTo(ended, []byte(e.Command.ID)); err != nil {
		return err
	}
	oldest := ended.Sequence() - min(maxFinished, ended.Sequence())
	for key, id := ended.Cursor().First(); key != nil && binary.BigEndian.Uint64(key) <= oldest; key, id = ended.Cursor().First() {
		if err := tx.Bucket(bucketCommands).Delete(id); err != nil {
			return err
		}
		if err := ended.Delete(key); err != nil {
			return err
		}
	}
	return nil
}

func (j *Journal) update(e *Entry, more func(*bolt.Tx) error) error {
	err := j.write(func(tx *bolt.Tx) error {
		if err := putEntry(tx, e); err != nil || more == nil {
			return err
		}
		return more(tx)
	})
	if err != nil {
		return fmt.Errorf("journal command %s: %w", e.Command.ID, err)
	}
	return nil
}

func newReport(commandID string, state api.State) api.Report {
	return api.Report{ID: ulid.Make().String(), CommandID: commandID, State: state, At: time.Now().UTC()}
}

func getEntry(tx *bolt.Tx, id string) (*Entry, error) {
	b := tx.Bucket(bucketCommands).Get([]byte(id))
	if b == nil {
		return nil, nil //nolint:nilnil // absence is an answer here
	}
	e := &Entry{}
	if err := json.Unmarshal(b, e); err != nil {
		return nil, fmt.Errorf("decode command %s: %w", id, err)
	}
	return e, nil
}

func putEntry(tx *bolt.Tx, e *Entry) error {
	stored := *e
	stored.Deadline = storedDeadline(e)
	b, err := json.Marshal(&stored)
	if err != nil {
		return err
	}
	return tx.Bucket(bucketCommands).Put([]byte(e.Command.ID), b)
}

// appendTo stores value under the bucket's next sequence number.
func appendTo(b *bolt.Bucket, value []byte) (key []byte, err error) {
	seq, err := b.NextSequence()
	if err != nil {
		return nil, err
	}
	key = binary.BigEndian.AppendUint64(nil, seq)
	return key, b.Put(key, value)
}

// errStop ends a walk through a bucket early.
var errStop = errors.New("stop")
