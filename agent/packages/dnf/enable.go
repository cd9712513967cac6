package dnf

import (
	"context"
	_ "embed" // the plugin
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/internal/base/durable"
)

// plugin is the plugin of dnf, with names instead of the paths of this machine.
//
//go:embed redflag.py
var plugin string

const (
	pluginName = "redflag.py"
	// pluginDirs are the directories in which dnf 4 looks for plugins: beside its own package,
	// whose directory has the version of Python in its name.
	pluginDirs = "usr/lib/python3*/*-packages/dnf"
)

// pythonPackages returns the directories of dnf's Python package. dnf 5 has none.
func (m *Manager) pythonPackages() []string {
	dirs, _ := filepath.Glob(m.Path(pluginDirs)) // the pattern is correct
	return dirs
}

// Enable implements packages.Fetcher.
func (m *Manager) Enable(binary, socket string) error {
	if ctx := context.Background(); m.isDnf5(ctx) {
		if m.lacksHook(ctx) {
			return os.RemoveAll(m.Path(actionFile))
		}
		return m.writeAction(binary, socket)
	}
	for _, dir := range m.pythonPackages() {
		if err := writePlugin(dir+"-plugins", binary, socket); err != nil {
			return err
		}
	}
	return nil
}

// Bypass says why dnf does not start what Enable has written, or is "".
func (m *Manager) Bypass(ctx context.Context) string {
	switch is5 := m.isDnf5(ctx); {
	case is5 && m.lacksHook(ctx):
		return "dnf 5 needs version 5.2.10 or later"
	case is5 && !m.Exists(actionsConfig):
		return "dnf 5 needs the package libdnf5-plugin-actions"
	case !is5 && len(m.pythonPackages()) == 0:
		return "it has no directory for plugins below /usr/lib"
	}
	return ""
}

func writePlugin(dir, binary, socket string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	text := strings.NewReplacer(`"@BINARY@"`, quote(binary), `"@SOCKET@"`, quote(socket)).Replace(plugin)
	return durable.WriteFile(filepath.Join(dir, pluginName), []byte(text), 0o644)
}

// Disable implements packages.Fetcher.
func (m *Manager) Disable() (was bool, err error) {
	if err = os.Remove(m.Path(actionFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	was = err == nil
	for _, dir := range m.pythonPackages() {
		dir += "-plugins"
		err := os.Remove(filepath.Join(dir, pluginName))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return was, err
		}
		was = true
		compiled, _ := filepath.Glob(filepath.Join(dir, "__pycache__", strings.TrimSuffix(pluginName, ".py")+".*"))
		for _, path := range compiled {
			_ = os.Remove(path) // Python ignores it without the plugin
		}
	}
	return was, nil
}

// quote returns s as a string of Python, which JSON's strings are too.
func quote(s string) string {
	b, _ := json.Marshal(s) // a string always has a text
	return string(b)
}
