package apt

import (
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"redflag/internal/base/durable"
)

// maxNeedrestartConfig bounds a configuration file of needrestart, in bytes.
const maxNeedrestartConfig = 1 << 20

// setsRestartMode matches a line of Perl such as $nrconf{restart} = 'l'; outside of a comment.
var setsRestartMode = regexp.MustCompile(`(?m)^[^#\n]*\$nrconf\s*\{\s*['"]?restart['"]?\s*\}\s*=`)

// installEnv is the environment of an apt that changes packages. It lets needrestart restart the services that run replaced code,
// unless the machine's administrator has chosen a mode, which the variable would override.
func (m *Manager) installEnv() []string {
	files, _ := filepath.Glob(m.Path("etc/needrestart/conf.d/*.conf")) // the pattern is valid
	if slices.ContainsFunc(append(files, m.Path("etc/needrestart/needrestart.conf")), maySetRestartMode) {
		return env
	}
	return slices.Concat(env, []string{"NEEDRESTART_MODE=a"})
}

func maySetRestartMode(file string) bool {
	text, err := durable.ReadFile(file, maxNeedrestartConfig)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return setsRestartMode.Match(text)
}
