package dnf

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"redflag/agent/host/process"
	"redflag/agent/packages/patchset"
	"redflag/agent/packages/rpm"
)

// Refresh implements packages.Fetcher.
func (m *Manager) Refresh(ctx context.Context, binary, socket string) error {
	for _, r := range rpm.Repositories(ctx, m.System, m.dialect(ctx).folders) {
		if err := m.copyLists(ctx, r.ID); err != nil {
			return err
		}
	}
	if err := m.dropUnreadable(ctx); err != nil {
		return err
	}
	options, err := m.pluginOptions(ctx, binary, socket)
	if err != nil {
		return err
	}
	if m.isDnf5(ctx) {
		options = append(options, "--setopt=persistdir="+filepath.Join(m.ListsDir, dirState))
	}
	warnings := &process.Tail{}
	_, err = process.Ask(ctx, process.Question{Argv: m.call(append(options, "--assumeno", "--refresh", "makecache")...), Timeout: patchset.FetchTime, Err: warnings})
	if lines := failure.FindAllString(warnings.String(), -1); err == nil && len(lines) > 0 {
		return errors.New(strings.Join(lines, "\n"))
	}
	return err
}

// failure matches the lines in which dnf 4 and dnf 5 say why they skip a repository. They succeed all the same.
var failure = regexp.MustCompile(`(?m)^(Error: |Errors during |  - |>>> ).*`)

// copyLists starts the agent's lists of a repository with those of the machine. The plugin fetches the kinds of
// files that it finds there, and the copy has the keys that the machine trusts.
func (m *Manager) copyLists(ctx context.Context, id string) error {
	primary := newestPrimary(m.cache(ctx), id)
	if primary == "" || newestPrimary(m.ListsDir, id) != "" {
		return nil
	}
	from := filepath.Dir(filepath.Dir(primary))
	to := filepath.Join(m.ListsDir, filepath.Base(from))
	if err := os.MkdirAll(to, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	argv := []string{"cp", "-pR"} // the times say when the repository was last checked
	for _, e := range entries {
		if e.Name() != "packages" {
			argv = append(argv, filepath.Join(from, e.Name()))
		}
	}
	return process.Run(ctx, process.Command{Argv: append(argv, to), Timeout: patchset.LockTime})
}

// pluginOptions returns the options that add the plugin to those of the machine, unless that has it or has dnf 5.
func (m *Manager) pluginOptions(ctx context.Context, binary, socket string) ([]string, error) {
	var dirs []string
	for _, dir := range m.pythonPackages() {
		if _, err := os.Stat(filepath.Join(dir+"-plugins", pluginName)); err == nil {
			return nil, nil
		}
		dirs = append(dirs, dir+"-plugins")
	}
	if len(dirs) == 0 || m.isDnf5(ctx) {
		return nil, nil
	}
	own := filepath.Join(m.ListsDir, "plugins")
	return []string{"--setopt=pluginpath=" + strings.Join(append(dirs, own), ",")}, writePlugin(own, binary, socket)
}
