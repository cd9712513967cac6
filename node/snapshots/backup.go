package snapshots

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"redflag/api"
	"redflag/consensus"
	"redflag/internal/base/durable"
	"redflag/internal/base/durable/sqlite"
	"redflag/node/identity"
	"redflag/trust/pki"
)

// abandonedAfter is the time without a write after which an incomplete file is taken for that of a killed backup.
const abandonedAfter = time.Hour

// Backup is a backup file.
type Backup struct {
	File       string
	Passphrase string
	// Progress reports the bytes of a step. It is required.
	Progress func(step string, done, total int64)
}

func (b *Backup) progressOf(step string) func(done, total int64) {
	return func(done, total int64) { b.Progress(step, done, total) }
}

func (b *Backup) counter(ctx context.Context, step string) *counter {
	return &counter{progress: b.progressOf(step), stopped: ctx.Err}
}

// Contents describes a backup.
type Contents struct {
	File    string    `json:"file"`
	Size    int64     `json:"size"`
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`
	TakenAt time.Time `json:"taken_at"` // when the node had last heard from its leader
	// Payloads counts the published versions that the backup has, and Missing names the others. Only Verify sets them.
	Payloads int      `json:"payloads,omitempty"`
	Missing  []string `json:"missing,omitempty"`
}

func (b *Backup) contents(s *consensus.SnapshotFile) (Contents, error) {
	info, err := os.Stat(b.File)
	if err != nil {
		return Contents{}, err
	}
	return Contents{File: b.File, Size: info.Size(), Cluster: s.Header.ClusterID, Node: s.Header.NodeID, TakenAt: s.Info.TakenAt}, nil
}

// Write saves all that a restore needs from the running node of dataDir. It replaces the file only
// when the new one is complete. Afterwards, call RecordBackup.
func (b *Backup) Write(ctx context.Context, dataDir string, payloads bool) (Contents, error) {
	client, err := ownNode(dataDir)
	if err != nil {
		return Contents{}, err
	}
	// This may run as root, and the node's user can change the data directory: so root writes nothing
	// there, and no link is followed out of it.
	data, err := os.OpenRoot(dataDir)
	if err != nil {
		return Contents{}, err
	}
	defer data.Close() //nolint:errcheck // it was only read
	work, remove, err := makeWorkDir()
	if err != nil && os.Getenv("TMPDIR") == "" && os.Geteuid() > 0 {
		work, remove, err = makeWorkDirIn(dataDir) // in a read-only container, nothing else may be writable
	}
	if err != nil {
		return Contents{}, err
	}
	defer remove()
	sameKey := watchSealingKey(data)
	s, err := b.fetchSnapshot(ctx, client, filepath.Join(work, snapshotName))
	if err != nil {
		return Contents{}, explainFull(err, work)
	}
	files, err := collect(ctx, data, work, payloads)
	if err != nil {
		return Contents{}, explainFull(err, work)
	}
	if err := b.replaceFile(ctx, files, sameKey); err != nil {
		return Contents{}, err
	}
	return b.contents(s)
}

// RecordBackup tells the cluster of the running node of dataDir that a backup was written.
func RecordBackup(ctx context.Context, dataDir string) error {
	client, err := ownNode(dataDir)
	if err != nil {
		return err
	}
	return client.Do(ctx, http.MethodPost, pathBackupDone, nil, nil)
}

// ownNode returns a client that calls the node of dataDir with that node's own certificate.
func ownNode(dataDir string) (*api.Client, error) {
	here, err := identity.ReadRuntime(dataDir)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%s is not the data directory of a node, or may not be read: %v", dataDir, err).
			WithHint("run this on the host of a node, as root, and name its directory with --data-dir")
	}
	creds, err := pki.LoadCredentials(filepath.Join(dataDir, "identity"))
	if err != nil {
		return nil, err
	}
	return &api.Client{
		Servers: []string{"https://" + cmp.Or(here.Listen, here.Mesh)}, Timeout: 30 * time.Second,
		HTTP: &http.Client{Transport: &http.Transport{
			TLSClientConfig: creds.NodeClientTLS(pki.ALPNHTTP), DisableKeepAlives: true,
			TLSHandshakeTimeout: 30 * time.Second, ResponseHeaderTimeout: 2 * time.Minute,
		}},
	}, nil
}

// removeAbandoned removes the incomplete files that killed backups have left beside file.
func removeAbandoned(file string) {
	dir := filepath.Dir(file)
	incomplete := regexp.MustCompile(`^\.` + regexp.QuoteMeta(filepath.Base(file)) + `-[A-Z2-7]{10}$`) // see durable.CreateBeside
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && incomplete.MatchString(e.Name()) && time.Since(info.ModTime()) > abandonedAfter {
			_ = os.Remove(filepath.Join(dir, e.Name()))
		}
	}
}

// fetchSnapshot saves the node's state to a file, and verifies that. The result cannot read the state.
func (b *Backup) fetchSnapshot(ctx context.Context, client *api.Client, to string) (*consensus.SnapshotFile, error) {
	err := client.Download(ctx, pathOwnSnapshot, func(body io.Reader, size int64) error {
		count := b.counter(ctx, "reading")
		count.total = size
		return extractFile(io.TeeReader(io.LimitReader(body, consensus.MaxSnapshotFile+1), count), to) // OpenSnapshot refuses a longer one
	})
	switch api.CodeOf(err) {
	case "":
	case api.CodeUnavailable:
		return nil, api.Errorf(api.CodeUnavailable, "the node does not answer at %s", client.Servers[0]).WithHint("start it: a backup is taken while the node runs")
	case api.CodeNotFound:
		return nil, api.Errorf(api.CodeConflict, "the node runs a version without backups").WithHint("restart it with this version, or use: redflag snapshot save")
	default:
		return nil, err
	}
	f, s, err := OpenSnapshot(to, b.progressOf("checking"))
	if err != nil {
		return nil, err
	}
	return s, f.Close()
}

// collect copies the databases into work, and returns all files of the backup.
func collect(ctx context.Context, data *os.Root, work string, payloads bool) ([]packed, error) {
	copied := []string{snapshotName}
	for _, name := range databases {
		from, to := filepath.Join(data.Name(), name), filepath.Join(work, name)
		if _, err := data.Stat(name); errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, err
		}
		if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
			return nil, err
		}
		if err := sqlite.Copy(ctx, from, to); err != nil {
			return nil, err
		}
		copied = append(copied, name)
	}
	names := keyFiles
	if payloads {
		names = slices.Concat(keyFiles, payloadFiles)
	}
	copies, errCopies := requiredFiles(os.DirFS(work), copied)
	files, err := listFiles(data.FS(), names...)
	if err := errors.Join(errCopies, err); err != nil {
		return nil, err
	}
	copies[0].records = addressRecords(data) // the snapshot
	if err := requireKeys(files); err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(files, func(f packed) bool { // a download that is under way has no stamp
		return path.Dir(path.Dir(f.name)) == "swarm" && !exists(filepath.Join(data.Name(), path.Dir(f.name), "stamp"))
	})
	return append(copies, files...), nil
}

// watchSealingKey returns a check that fails once the node has replaced its sealing key. The new key does not open
// a snapshot from before.
func watchSealingKey(data *os.Root) func() error {
	before, errBefore := data.ReadFile(sealingKeyFile)
	return func() error {
		now, err := data.ReadFile(sealingKeyFile)
		if err := cmp.Or(errBefore, err); err != nil {
			return err
		}
		if !bytes.Equal(before, now) {
			return api.Errorf(api.CodeConflict, "the cluster's sealing key was rotated during the backup").
				WithHint("no backup was written; run the backup again")
		}
		return nil
	}
}

// replaceFile packs the files, and keeps the previous backup unless check passes afterwards.
func (b *Backup) replaceFile(ctx context.Context, files []packed, check func() error) error {
	removeAbandoned(b.File)
	tmp, err := durable.CreateBeside(b.File, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeInvalid, "the directory %s does not exist", filepath.Dir(b.File)).WithHint("mkdir -p %s", filepath.Dir(b.File))
	}
	if err != nil {
		return err
	}
	err = errors.Join(pack(tmp, b.Passphrase, files, b.counter(ctx, "saving")), tmp.Sync(), tmp.Close())
	if err == nil {
		err = check()
	}
	if err == nil {
		err = durable.Rename(tmp.Name(), b.File)
	}
	if err != nil {
		_ = os.Remove(tmp.Name())
	}
	return err
}
