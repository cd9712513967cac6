package identity

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust/pki"
)

// MachineID returns a hash of the operating system's machine ID, or "" if there is none.
// It distinguishes the enrolled machine from a copy of its disk. The hash does not reveal
// the ID itself.
func MachineID() string {
	id := systemID()
	if id == "" {
		return ""
	}
	mac := hmac.New(sha256.New, []byte(id))
	_, _ = mac.Write([]byte("redflag agent"))
	return hex.EncodeToString(mac.Sum(nil))
}

// Machine returns the facts that signed constraints are checked against. They come from
// this machine alone. If a node could change the labels, it could divert a payload that
// was signed for another machine.
func Machine(dataDir string) (api.Machine, error) {
	labels, err := loadLabels(dataDir)
	return api.Machine{OS: runtime.GOOS, Arch: runtime.GOARCH, Labels: labels}, err
}

const maxLabelsFile = 64 << 10

func labelsPath(dataDir string) string { return filepath.Join(dir(dataDir), "labels.json") }

// saveLabels stores the labels that the machine enrolled with.
func saveLabels(dataDir string, labels map[string]string) error {
	return durable.WriteJSON(labelsPath(dataDir), labels)
}

// Relabel changes the labels that signed constraints are checked against, and returns
// them. The agent may be running: it reads them again for each decision.
func Relabel(dataDir string, set map[string]string, remove []string) (map[string]string, error) {
	if _, err := os.Stat(filepath.Join(dir(dataDir), pki.KeyFile)); err != nil {
		return nil, api.Errorf(api.CodeNotFound, "no agent is enrolled in %s", dataDir).
			WithHint("name the agent's directory with --data-dir; before it is enrolled, pass labels with: redflag agent --label")
	}
	labels, err := loadLabels(dataDir)
	if err != nil {
		return nil, err
	}
	if labels == nil {
		labels = map[string]string{}
	}
	for _, k := range remove {
		delete(labels, k)
	}
	maps.Copy(labels, set)
	if err := api.CheckLabels(labels); err != nil {
		return nil, err
	}
	return labels, saveLabels(dataDir, labels)
}

func loadLabels(dataDir string) (labels map[string]string, err error) {
	err = durable.ReadJSON(labelsPath(dataDir), maxLabelsFile, &labels)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read labels: %w", err)
	}
	return labels, nil
}
