package apt

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/packages/patchset"
	"redflag/agent/process"
	"redflag/api"
	"redflag/internal/durable"
)

// options returns the arguments that come first in each call of a scan.
func (m *Manager) options() []string {
	if m.ListsDir == "" {
		return m.Apt
	}
	return slices.Concat(m.Apt, []string{
		"-o", "Dir::State::Lists=" + filepath.Join(m.ListsDir, dirLists),
		"-o", "Dir::Cache::pkgcache=" + filepath.Join(m.ListsDir, fileCache), "-o", "Dir::Cache::srcpkgcache=",
	})
}

// Refresh implements packages.Fetcher.
func (m *Manager) Refresh(ctx context.Context, binary, socket string) error {
	for _, dir := range []string{dirLists + "/partial", dirMethods} {
		if err := os.MkdirAll(filepath.Join(m.ListsDir, dir), 0o755); err != nil {
			return fmt.Errorf("make directory for apt: %w", err)
		}
	}
	if err := removeListsWithoutIndex(filepath.Join(m.ListsDir, dirLists)); err != nil {
		return err
	}
	own, err := m.readConfig(ctx)
	if err != nil {
		return err
	}
	if err := (Transport{Binary: binary, Socket: socket, Own: own.methods}).Write(filepath.Join(m.ListsDir, dirMethods)); err != nil {
		return err
	}
	var b strings.Builder
	own.writeListsConfig(&b, m.ListsDir)
	b.WriteString("#clear APT::Update::Pre-Invoke;\n#clear APT::Update::Post-Invoke;\n")
	config := filepath.Join(m.ListsDir, fileConfig)
	if err := durable.WriteFile(config, []byte(b.String()), 0o644); err != nil {
		return err
	}
	_, err = process.Ask(ctx, process.Question{Argv: m.call("--config-file", config, "--quiet", "update"), Env: env, Timeout: patchset.FetchTime})
	return err
}

// expiring is the age at which a list is about to be too old for a scan.
const expiring = api.EvidenceLife - 3*24*time.Hour

// removeListsWithoutIndex makes apt fetch such lists again before they expire: it leaves no trace when their source
// confirms them.
func removeListsWithoutIndex(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if _, index := findList(path); index == "" && strings.Contains(e.Name(), "_Packages") && time.Since(checked(path)) > expiring {
			if err := os.Remove(path); err != nil {
				return err
			}
		}
	}
	return nil
}
