package snapshots

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus/state"
	"redflag/internal/base/durable"
	"redflag/node/replica"
	"redflag/node/web"
)

// Stage says how far the setup of a cluster has come.
type Stage struct {
	Cluster string `json:"cluster"`
	HasRoot bool   `json:"has_root"`
	// FirstKey says that the first node's operator.json still acts as an admin.
	FirstKey bool `json:"first_key"`
}

// Ready reports whether the cluster is worth a backup, and that backup would hold no operator's key.
func (s Stage) Ready() bool { return s.HasRoot && !s.FirstKey }

// AnnounceDaily tells the running node of dataDir to expect daily backups.
func AnnounceDaily(ctx context.Context, dataDir string) (Stage, error) {
	return ReportDaily(ctx, dataDir, replica.DailyBackup{})
}

// ReportDaily gives the running node of dataDir the result of a daily backup, for its health check.
func ReportDaily(ctx context.Context, dataDir string, report replica.DailyBackup) (stage Stage, err error) {
	client, err := ownNode(dataDir)
	if err != nil {
		return stage, err
	}
	if err := client.Do(ctx, http.MethodPut, pathDailyBackup, report, &stage); err != nil {
		return stage, err
	}
	return stage, api.CheckID("cluster", stage.Cluster) // root names a file after it
}

func (sn *Snapshots) recordDaily(r *http.Request) (any, error) {
	if err := sn.fromThisHost(r); err != nil {
		return nil, err
	}
	cluster, err := sn.replica.Founded()
	if err != nil {
		return nil, err
	}
	var report replica.DailyBackup
	if err := web.Body(r, &report); err != nil {
		return nil, err
	}
	last, _ := sn.replica.DailyBackup() // a damaged one is replaced
	hasResult := report != replica.DailyBackup{}
	if hasResult || last.At.IsZero() {
		report.At = time.Now()
		if err := sn.replica.SaveDailyBackup(report); err != nil {
			return nil, err
		}
	}
	founder, _ := sn.replica.State().Operator(api.Founder)
	// Only here, because scripts for a node that was set up by hand read the API's address and CA from this file.
	if err := removeReplacedKey(sn.replica.Path("operator.json"), cluster.ID, founder.PublicKey, founder.CreatedAt); err != nil {
		return nil, err
	}
	_, hasRoot := sn.replica.State().TrustVersions()["root"]
	return Stage{Cluster: cluster.ID, HasRoot: hasRoot, FirstKey: state.HasFirstKey(&founder.Operator)}, nil
}

// WriteWhatFits is Write for a disk that the node may share. It leaves out the payloads if room is short.
func (b *Backup) WriteWhatFits(ctx context.Context, dataDir string) (payloads bool, err error) {
	dir := filepath.Dir(b.File)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return false, err
	}
	removeAbandoned(b.File)
	free, total, errDisk := durable.DiskSpace(dir)
	stateSize, errState := sizeOf(dataDir, slices.Concat(databases, []string{"cluster"}))
	payloadSize, errPayloads := sizeOf(dataDir, payloadFiles)
	if err := errors.Join(errDisk, errState, errPayloads); err != nil {
		return false, err
	}
	payloads, err = payloadsFit(free, total, stateSize, payloadSize)
	if err != nil {
		return false, err
	}
	_, err = b.Write(ctx, dataDir, payloads)
	return payloads, err
}

// payloadsFit reports whether a backup with payloads leaves a fifth of the disk free. It fails if even the state would
// take room that the node needs. The state counts twice, because it is copied before it is packed.
func payloadsFit(free, total, stateSize, payloadSize int64) (bool, error) {
	need := 2*stateSize + 2*replica.MinDiskFree
	if free < need {
		return false, api.Errorf(api.CodeConflict, "the disk has %s free, and the backup needs %s", api.Bytes(free), api.Bytes(need)).WithHint("free disk space")
	}
	return payloadSize == 0 || free-need-payloadSize >= total/5, nil
}

func sizeOf(dataDir string, names []string) (size int64, err error) {
	files, err := listFiles(os.DirFS(dataDir), names...)
	for _, f := range files {
		size += f.size
	}
	return size, err
}
