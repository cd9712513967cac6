package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"redflag/agent/host/service"
	"redflag/agent/host/versions"
	"redflag/agent/install"
	"redflag/internal/base/durable"
)

// Restart replaces this process with the binary that the machine's service starts. That binary
// then starts the agent that is current in dataDir. Restart returns only after an error, or
// under the Windows service, which starts that binary once this process has ended.
func Restart(dataDir string, stderr io.Writer) error {
	if err := resetStarts(dataDir); err != nil || service.Supervised() {
		return err
	}
	path, err := basePath()
	if err != nil {
		return err
	}
	if err := os.Unsetenv(envBase); err != nil { // that binary may not hand over
		return err
	}
	fmt.Fprintf(stderr, "agent restarts as %s\n", path)
	return replaceProcess(path)
}

// envBase is the environment variable with the path of the binary that the machine's
// service starts.
const envBase = "REDFLAG_BASE_BINARY"

func basePath() (string, error) {
	if p := os.Getenv(envBase); p != "" {
		return p, nil
	}
	return os.Executable()
}

// startedBy returns the version of the binary that has handed over to this process, or "" if none has.
func startedBy(ctx context.Context) string {
	if path := os.Getenv(envBase); path != "" {
		return install.VersionOf(ctx, path)
	}
	return ""
}

const (
	// dirArtifacts is the directory of the store of versions.
	dirArtifacts = "artifacts"
	// fileStarts counts the starts of an unproven agent since its last poll.
	fileStarts = "starts"
	// maxStarts is how many starts may fail. Then the agent before it runs instead
	// and rolls the update back.
	maxStarts = 5
)

// countStart counts another start of an updated agent until its update has succeeded. It
// reports false if too many have failed. Later starts do not count: a machine can be switched
// on many times before its network works again.
func countStart(dataDir string) (bool, error) {
	updated, err := (&versions.Store{Dir: filepath.Join(dataDir, dirArtifacts)}).Agent()
	if err != nil || updated == nil || !updated.Unproven {
		return err == nil, err
	}
	path := filepath.Join(dataDir, fileStarts)
	b, err := durable.ReadFile(path, 16)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read count of starts: %w", err)
	}
	n, _ := strconv.Atoi(string(b)) // the agent only writes numbers
	if n >= maxStarts {
		return false, nil
	}
	return true, durable.WriteFile(path, strconv.AppendInt(nil, int64(n+1), 10), 0o600)
}

// resetStarts resets the count after a poll.
func resetStarts(dataDir string) error {
	err := os.Remove(filepath.Join(dataDir, fileStarts))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RunSuccessor replaces this process by the agent's binary that an update has made
// current in dataDir. It returns nil if this process should run instead: because there is
// no update, or because the first update keeps failing before its first poll.
func RunSuccessor(dataDir string) error {
	exe, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the agent's binary: %w", err)
	}
	path, err := install.UpdatedBinary(filepath.Join(dataDir, dirArtifacts), exe)
	if err != nil || path == "" {
		return err
	}
	may, err := countStart(dataDir)
	if err != nil && !durable.DiskFailed(err) {
		return err
	}
	if err != nil { // with a full disk the agent can still report the problem
		fmt.Fprintln(os.Stderr, "redflag: counting the starts of the new agent failed:", err)
	} else if !may { // this binary may not know all keys that the agent before the update did
		if path = install.LastWorkingUpdate(filepath.Join(dataDir, dirArtifacts)); path == "" {
			return nil
		}
	}
	if err := os.Setenv(envBase, exe); err != nil {
		return err
	}
	return replaceProcess(path)
}
