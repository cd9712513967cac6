package nodes

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"redflag/api"
	"redflag/internal/base/durable"
)

// FileUnlisted is the name of the file in the data directory with the configured addresses that nodes do
// not list, such as a port that a router forwards. Such an address may be the machine's only way to a node.
const FileUnlisted = "unlisted-nodes.json"

// Addresses returns the configured addresses or, without any, those that RememberUnlisted has stored.
func Addresses(dataDir string, configured []string) (addrs []string, err error) {
	if len(configured) > 0 {
		return configured, nil
	}
	err = durable.ReadJSON(filepath.Join(dataDir, FileUnlisted), maxLastPoll, &addrs)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read addresses of nodes: %w", err)
	}
	return addrs, nil
}

// RememberUnlisted stores the configured addresses that the last poll or the enrolment did not list. Call it
// once a node has answered, so that a mistyped address does not replace the only one that works.
func RememberUnlisted(dataDir string, configured []string) error {
	last, err := LoadLastPoll(dataDir)
	if err != nil || len(configured) == 0 {
		return err
	}
	unlisted := slices.DeleteFunc(slices.Clone(configured), func(addr string) bool {
		return slices.ContainsFunc(last.Nodes, func(n api.NodeAddr) bool { return n.Addr == addr })
	})
	if stored, err := Addresses(dataDir, nil); err == nil && slices.Equal(stored, unlisted) {
		return nil
	}
	if err := durable.WriteJSON(filepath.Join(dataDir, FileUnlisted), unlisted); err != nil {
		return fmt.Errorf("write addresses of nodes: %w", err)
	}
	return nil
}
