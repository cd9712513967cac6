package apt

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
)

// Paths below the root of a machine.
const (
	configFile = "etc/apt/apt.conf.d/95redflag"
	scriptsDir = "usr/lib/redflag/apt"
	ownMethods = "usr/lib/apt/methods"
)

// Schemes are those of the package sources that the transport serves.
var Schemes = []string{"http", "https"}

const configHead = `// apt fetches packages by the RedFlag agent of this machine. Written by
// "redflag agent packages enable"; "redflag agent packages disable" removes it.
`

// script starts the transport. If the binary is gone, apt's own transport takes over: apt
// would otherwise fail for every source.
const script = `#!/bin/sh
# apt starts this to fetch files. Written by "redflag agent packages enable".
if test -x %[1]s; then
  exec %[1]s apt-method --socket %[2]s --own %[3]s %[4]s
fi
exec %[3]s
`

// Enable implements packages.Fetcher.
func (m *Manager) Enable(binary, socket string) error {
	if !m.Exists(ownMethods + "/http") {
		return api.Errorf(api.CodeInvalid, "this machine's apt has no transport for http")
	}
	config := []byte(configHead)
	for _, scheme := range Schemes {
		path, own := m.Path(scriptsDir, scheme), "/"+ownMethods+"/"+scheme
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := durable.WriteFile(path, fmt.Appendf(nil, script, quote(binary), quote(socket), own, scheme), 0o755); err != nil {
			return err
		}
		config = fmt.Appendf(config, "Dir::Bin::Methods::%s \"/%s/%s\";\n", scheme, scriptsDir, scheme)
	}
	// It comes last, so that apt never finds a configuration without the scripts.
	return durable.WriteFile(m.Path(configFile), config, 0o644)
}

// Disable implements packages.Fetcher.
func (m *Manager) Disable() (bool, error) {
	err := os.Remove(m.Path(configFile)) // first, so that apt never finds a configuration without the scripts
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, os.RemoveAll(m.Path(scriptsDir))
}

// Transport are the programs by which apt installs a patch set: one for each scheme.
type Transport struct {
	// Binary is the path of redflag, Socket that of the agent, and Own the directory of apt's
	// own transports.
	Binary, Socket, Own string
	// PatchSet is the file with the set. The transport gives apt the indexes that it names.
	PatchSet string
}

// Write writes the programs into a directory, with the schemes as names.
func (t Transport) Write(dir string) error {
	for _, scheme := range Schemes {
		text := fmt.Sprintf("#!/bin/sh\nexec %s apt-method --socket %s --own %s --patch-set %s %s\n",
			quote(t.Binary), quote(t.Socket), quote(filepath.Join(t.Own, scheme)), quote(t.PatchSet), scheme)
		if err := durable.WriteFile(filepath.Join(dir, scheme), []byte(text), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// quote returns s as one word of a shell.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
