package snapshots

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/node/identity"
)

// runtimeName is the file in which a node records its addresses. In a backup it is a record in the tar header of the
// snapshot, because a restore refuses an entry that it does not know, and ignores such a record.
const (
	runtimeName   = "runtime.json"
	runtimeRecord = "REDFLAG.runtime"
)

// addressRecords returns the records that keep the addresses of a running node in its backup.
func addressRecords(data *os.Root) map[string]string {
	text, err := data.ReadFile(runtimeName)
	if err != nil || len(text) > maxRuntime {
		return nil // a restore then finds the addresses elsewhere
	}
	return map[string]string{runtimeRecord: string(text)}
}

// maxRuntime bounds the record, in bytes.
const maxRuntime = 4 << 10

// formerAddresses returns the addresses of the last run on this host, or else those in the backup. A snapshot, and a
// backup without that record, has only the mesh address, and the API's if it has the first credential.
func (r *Restoring) formerAddresses(inSnapshot string) identity.Runtime {
	dirs := []string{r.dataDir}
	if r.unpacked != "" {
		dirs = append(dirs, r.unpacked)
	}
	for _, dir := range dirs {
		if former, err := identity.ReadRuntime(dir); err == nil && former.Mesh != "" {
			return former
		}
	}
	former := identity.Runtime{Mesh: inSnapshot}
	for _, dir := range dirs {
		var cred identity.Credential
		if durable.ReadJSON(filepath.Join(dir, "operator.json"), api.MaxBody, &cred) == nil && len(cred.Servers) > 0 {
			former.API = cmp.Or(former.API, cred.Servers[0])
		}
	}
	return former
}

// meshAddr returns the mesh address that the operator wants, with the former port if it has none, or else the former one.
func meshAddr(former, wanted string) string {
	_, _, errWanted := net.SplitHostPort(wanted)
	_, port, errFormer := net.SplitHostPort(former)
	if wanted != "" && errWanted != nil && errFormer == nil {
		return net.JoinHostPort(strings.Trim(wanted, "[]"), port)
	}
	return cmp.Or(wanted, former)
}
