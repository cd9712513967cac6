package snapshots

import (
	"fmt"
	"net/http"
	"time"

	"redflag/api"
	"redflag/consensus"
	"redflag/consensus/state"
	"redflag/node/access"
	"redflag/node/replica"
	"redflag/node/web"
)

// Snapshots sends the replicated state to admins, for a backup.
type Snapshots struct {
	replica    *replica.Replica
	audit      *access.Audit
	sealingKey func() ([]byte, error)
}

// New returns Snapshots. sealingKey returns the key of the secrets in the present state.
func New(r *replica.Replica, audit *access.Audit, sealingKey func() ([]byte, error)) *Snapshots {
	return &Snapshots{replica: r, audit: audit, sealingKey: sealingKey}
}

// Save streams this node's state. Only admins may read it: it contains the hashes of all
// tokens and the sealed keys of the cluster. Save works without a leader, so that the state
// of a cluster without a majority can be saved. Therefore the audit record is written later.
func (sn *Snapshots) Save(r *http.Request) (any, error) {
	s, err := sn.replica.Cluster.NewSnapshot()
	if err != nil {
		return nil, err
	}
	return sn.stream(r, s, access.OperatorID(r)), nil
}

// saveOwn is Save for a program on this node's host, which can read the node's files anyway.
func (sn *Snapshots) saveOwn(r *http.Request) (any, error) {
	if err := sn.fromThisHost(r); err != nil {
		return nil, err
	}
	s, err := sn.replica.Cluster.NewSnapshot()
	if err != nil {
		return nil, err
	}
	// A node that was off during a rotation gets the new state before the new key.
	if _, err := sn.sealingKey(); err != nil {
		_ = s.Close() // it was not read
		return nil, api.Errorf(api.CodeConflict, "this node does not have the cluster's current sealing key yet, which a restore needs").
			WithHint("no backup was written; try again in a minute, or make the backup on another node")
	}
	return sn.stream(r, s, "node "+sn.replica.ID), nil
}

func (sn *Snapshots) recordBackup(r *http.Request) (any, error) {
	if err := sn.fromThisHost(r); err != nil {
		return nil, err
	}
	_, err := sn.replica.Propose(r.Context(), state.TypeRecordBackup, state.RecordBackup{NodeID: sn.replica.ID})
	return nil, err
}

func (sn *Snapshots) fromThisHost(r *http.Request) error {
	if caller := access.Identity(r.Context()).ID; caller != sn.replica.ID {
		return api.Errorf(api.CodeDenied, "this is node %s, and not %s", sn.replica.ID, caller)
	}
	return nil
}

func (sn *Snapshots) stream(r *http.Request, s *consensus.SnapshotWriter, who string) web.Stream {
	sn.audit.Later(r, who, r.Pattern, r.URL.Path, fmt.Sprintf("%d bytes", s.Size()))
	name := fmt.Sprintf("redflag-%s-%s.snapshot", sn.replica.ID, time.Now().UTC().Format("20060102T150405"))
	return web.Stream{Name: name, Size: s.Size(), Write: s.Write, Close: s.Close}
}
