package snapshots

import (
	"fmt"
	"net/http"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/node/access"
	"redflag/node/replica"
	"redflag/node/web"
)

// Snapshots sends the replicated state to admins, for a backup.
type Snapshots struct {
	replica *replica.Replica
	audit   *access.Audit
}

// New returns Snapshots.
func New(r *replica.Replica, audit *access.Audit) *Snapshots {
	return &Snapshots{replica: r, audit: audit}
}

// Save streams this node's state. Only admins may read it: it contains the hashes of all
// tokens and the sealed keys of the cluster. Save works without a leader, so that the state
// of a cluster without a majority can be saved. Therefore the audit record is written later.
func (sn *Snapshots) Save(r *http.Request) (any, error) { return sn.stream(r, access.OperatorID(r)) }

// saveOwn is Save for a program on this node's host, which can read the node's files anyway.
func (sn *Snapshots) saveOwn(r *http.Request) (any, error) {
	if err := sn.fromThisHost(r); err != nil {
		return nil, err
	}
	return sn.stream(r, "node "+sn.replica.ID)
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

func (sn *Snapshots) stream(r *http.Request, who string) (any, error) {
	s, err := sn.replica.Cluster.NewSnapshot()
	if err != nil {
		return nil, err
	}
	sn.audit.Later(r, who, r.Pattern, r.URL.Path, fmt.Sprintf("%d bytes", s.Size()))
	name := fmt.Sprintf("redflag-%s-%s.snapshot", sn.replica.ID, time.Now().UTC().Format("20060102T150405"))
	return web.Stream{Name: name, Size: s.Size(), Write: s.Write, Close: s.Close}, nil
}
