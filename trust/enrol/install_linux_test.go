package enrol

import (
	"encoding/hex"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

// fakeCurl answers with the file in $PATH that has the last name of the URL. Like curl under AppArmor, it writes only to
// a pipe or to its temporary directory.
const fakeCurl = `#!/bin/sh
to=
for arg; do
  case $before in -o | --output) to=$arg ;; -fsSO) to=install.sh ;; --write-out) printf 200 ;; esac
  before=$arg
done
case $to in
  /*) exit 23 ;;
  "") test -p /dev/stdout && cat "$PATH/${arg##*/}" ;;
  *) cat "$PATH/${arg##*/}" >"$to" ;;
esac
`

func fakeUname(processor string) string {
	return "#!/bin/sh\ntest $1 = -s && echo Linux || echo " + processor
}

func TestLineRunsOnlyTheOperatorsRelease(t *testing.T) {
	const binary, other = "#!/bin/sh\necho ran $*\n", "#!/bin/sh\necho ran another\n"
	type files = map[string]string
	pinned := Release{"arm": sumOf(other), "arm64": sumOf(binary)}
	forARM := hex.EncodeToString(sumOf(other))
	script := Script
	t.Cleanup(func() { Script = script })
	for name, c := range map[string]struct {
		release Release
		changed files
		says    string
		runs    bool
	}{
		"the same release":     {pinned, nil, "ran agent enrol --system", true},
		"the package":          {pinned, files{"redflag": binary + "echo no-auto-updates", "ca": ""}, "ran agent enrol --system", true},
		"an older package":     {pinned, files{"redflag": binary}, "too old for", false},
		"no curl":              {pinned, files{"curl": "", "new": fakeCurl, "dnf": "#!/bin/sh\ncat; mv $PATH/new $PATH/curl"}, "ran agent", true},
		"no source for curl":   {pinned, files{"curl": "", "apt-get": "#!/bin/sh\nexit 100"}, "install curl", false},
		"another CA":           {pinned, files{"ca": "new"}, "get a new command", false},
		"no release":           {nil, nil, "trusts the node", true},
		"another architecture": {Release{"arm": sumOf(other)}, nil, "for arm64, so it trusts the node", true},
		"another binary":       {pinned, files{"linux-arm64": other, "sha256": forARM}, "differs from your copy", false},
		"a wrong hash":         {pinned, files{"linux-arm64": other}, "damaged", false},
		"another script":       {pinned, files{"install.sh": other}, "another release", false},
		"a 32-bit system":      {pinned, files{"getconf": "#!/bin/sh\necho 32", "linux-arm": other, "sha256": forARM}, "ran another", true},
		"a 64-bit system":      {pinned, files{"getconf": "#!/bin/sh\necho 64"}, "ran agent", true},
		"ARMv7":                {pinned, files{"uname": fakeUname("armv7l"), "linux-arm": other, "sha256": forARM}, "ran another", true},
		"ARMv6":                {pinned, files{"uname": fakeUname("armv6l")}, "needs an ARMv7 processor", false},
		"ARMv6, the package":   {pinned, files{"uname": fakeUname("armv6l"), "redflag": "#!/bin/sh\nexit 1"}, "needs an ARMv7 processor", false},
		"a closed port":        {pinned, files{"curl": "#!/bin/sh\nexit 7"}, "open that port", false},
	} {
		dir := t.TempDir()
		Script = strings.ReplaceAll(script, "/usr/local/bin", dir)
		all := files{
			"ca": "CA", "install.sh": Script, "linux-arm64": binary, "sha256": hex.EncodeToString(sumOf(binary)), "curl": fakeCurl,
			"id": "#!/bin/sh\necho 0", "uname": fakeUname("aarch64"),
		}
		maps.Copy(all, c.changed)
		maps.DeleteFunc(all, func(_, content string) bool { return content == "" })
		for file, content := range all {
			require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o700))
		}
		for program := range strings.FieldsSeq("sh mktemp sha256sum cat grep mkdir chmod sync mv rm rmdir wc") {
			path, err := exec.LookPath(program)
			require.NoError(t, err)
			require.NoError(t, os.Symlink(path, filepath.Join(dir, program)))
		}
		steps := strings.Join(fetch(api.EnrolContact{Nodes: []string{"node.invalid:7420"}, Certificate: "CA"}, c.release), "\n")
		require.NotContains(t, steps, "'", "Lines puts the steps in single quotes")
		shell := exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprintf(download, "--system --no-auto-updates", "SECRET", steps))
		shell.Env = []string{"PATH=" + dir, "TMPDIR=" + dir}
		out, err := shell.CombinedOutput()
		require.Contains(t, string(out), c.says, name)
		require.Equal(t, c.runs, err == nil, name)
		require.Equal(t, c.runs, strings.Contains(string(out), "ran "), name)
		require.Equal(t, strings.Contains(c.says, "trusts"), strings.Contains(string(out), "warning"), name)
	}
}
