package identity

import (
	"encoding/json"
	"os"
	"path/filepath"

	"redflag/internal/base/durable"
)

// Runtime has the addresses of a running node. The node writes it to runtime.json in its
// data directory, so that others can find a node that listens on port 0.
type Runtime struct {
	ID     string `json:"id"`
	Region string `json:"region"`
	Mesh   string `json:"mesh"`
	Listen string `json:"listen,omitempty"` // where the mesh port is bound, for programs on this host
	API    string `json:"api"`
	PID    int    `json:"pid"`
}

// WriteRuntime writes runtime.json.
func (i *Identity) WriteRuntime() error {
	return durable.WriteJSON(i.cfg.Path("runtime.json"), Runtime{ID: i.cfg.ID, Region: i.cfg.Region, Mesh: i.cfg.MeshAddr, Listen: i.cfg.MeshListen, API: i.cfg.APIURL, PID: os.Getpid()})
}

// ReadRuntime returns the addresses with which the node of a data directory last ran.
func ReadRuntime(dataDir string) (here Runtime, err error) {
	b, err := os.ReadFile(filepath.Join(dataDir, "runtime.json"))
	if err == nil {
		err = json.Unmarshal(b, &here)
	}
	return here, err
}
