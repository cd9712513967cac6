package agent

import (
	"os"
	"path/filepath"

	"redflag/internal/base/durable"
)

// fileScanWanted is in the data directory from RequestScan until the agent has reached a node.
const fileScanWanted = "scan-wanted"

// RequestScan makes the agent scan right after its next start, without the usual delay.
func RequestScan(dataDir string) error {
	return durable.WriteFile(filepath.Join(dataDir, fileScanWanted), nil, 0o600)
}

// scanIfRequested calls scan once for a request.
func scanIfRequested(dataDir string, scan func()) {
	err := os.Remove(filepath.Join(dataDir, fileScanWanted))
	if err == nil {
		scan()
	}
}
