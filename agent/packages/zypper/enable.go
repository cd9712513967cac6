package zypper

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/internal/base/durable"
)

// pluginFile is the plugin, which zypper starts for each installation.
const pluginFile = "usr/lib/zypp/plugins/commit/redflag"

// envJob is set while the agent itself runs zypper, which then needs no plugin.
const envJob = "REDFLAG_PATCHES"

// script starts the plugin. Without it, zypper fetches all packages by itself.
const script = `#!/bin/sh
# zypper starts this before it fetches packages. Written by "redflag agent packages enable".
if test -z "$` + envJob + `" && test -x %[1]s; then
  exec %[1]s zypper-commit --socket %[2]s
fi
`

// Enable implements packages.Fetcher.
func (m *Manager) Enable(binary, socket string) error {
	path := m.Path(pluginFile)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return durable.WriteFile(path, fmt.Appendf(nil, script, quote(binary), quote(socket)), 0o755)
}

// Bypass says why zypper does not use the plugin, or is "".
func (m *Manager) Bypass(context.Context) string {
	if v := m.library(); slices.Compare(v, firstWithLatePlugins) >= 0 {
		return fmt.Sprintf("libzypp %d.%d.%d starts plugins only after its downloads", v[0], v[1], v[2])
	}
	return ""
}

// Disable implements packages.Fetcher.
func (m *Manager) Disable() (bool, error) {
	err := os.Remove(m.Path(pluginFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// quote returns s as one word of a shell.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
