//go:build !windows

package service

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/packaging"
)

const (
	configDirMode = 0o755
	configMode    = 0o600 // the file can contain a token
)

// ConfigFile returns the path of the service's configuration.
func ConfigFile() string { return "/etc/redflag/agent.yaml" }

// plan describes how to install the service with one service manager.
type plan struct {
	path, source string // locations of the unit or script; source is a file name in package packaging
	mode         fs.FileMode
	enable       [][]string // the commands that start the service with each boot
	start        []string
	disable      [][]string // the commands that stop the service, and undo enable
	logs         string     // the command that shows its log
}

// plainPath matches the paths that need no quoting in a unit or a script.
var plainPath = regexp.MustCompile(`^/[\pL\pN_./+@:,=~-]+$`)

// hiddenPath matches the paths that PrivateTmp and ProtectHome hide from the unit.
var hiddenPath = regexp.MustCompile(`^/(tmp|var/tmp|root|home|run/user)(/|$)`)

// executable returns the path of this binary. Tests replace it, because theirs is in a hidden directory.
var executable = ownPath

func ownPath() (string, error) {
	if path, err := os.Executable(); err == nil {
		return path, nil
	}
	return exec.LookPath(os.Args[0]) // a chroot may lack /proc
}

// Install makes this binary a service, and starts it.
func Install(ctx context.Context, o Options) (Result, error) {
	if runtime.GOOS != "linux" {
		return Result{}, api.Errorf(api.CodeInvalid, "RedFlag cannot install a service on %s", runtime.GOOS).
			WithHint("configure the system's own service manager to run: redflag agent")
	}
	p, err := planFor(cmp.Or(o.Init, detect()), o.Dir)
	if err != nil {
		return Result{}, err
	}
	o.DataDir = cmp.Or(o.DataDir, p.dataDir(), DefaultDataDir)
	kept, err := p.write(ctx, o)
	if err != nil {
		return Result{}, err
	}
	if err := configure(o.Config); err != nil {
		return Result{}, err
	}
	if o.NoStart {
		return Result{kept + "wrote " + p.path, shellLine(append(p.enable, p.start)...)}, nil
	}
	if o.Offline {
		return Result{kept + "the agent is enabled as " + filepath.Base(p.path), "boot this system"}, run(ctx, []string{"systemctl", "--root=/", "enable", Name})
	}
	if o.System || o.Restart || len(o.Config) > 0 { // a running agent does not have the new settings yet
		p.start[slices.Index(p.start, "start")] = "restart"
	}
	r, err := p.activate(ctx)
	r.Done = kept + r.Done
	return r, err
}

// namedDataDir matches the data directory in a unit or a script.
var namedDataDir = regexp.MustCompile(`(?m)(?:^[^#]*?--data-dir |^data=)(/[^\s"]+)`)

// dataDir returns the data directory of the service as it is installed, or "". The agent's identity is there.
func (p plan) dataDir() string {
	text, _ := os.ReadFile(p.path) // there may be no service yet
	if m := namedDataDir.FindSubmatch(text); m != nil {
		return string(m[1])
	}
	return ""
}

// detect prefers a running service manager to one that is only installed, as in the root of
// an image that is being built.
func detect() string {
	switch {
	case exists("/run/systemd/system"):
		return "systemd"
	case onPath("openrc-run"):
		return "openrc"
	case onPath("systemctl"):
		return "systemd"
	default:
		return "script"
	}
}

func planFor(init, dir string) (plan, error) {
	const syslog = "look for " + Name + " in the system's log"
	script := filepath.Join(cmp.Or(dir, "/etc/init.d"), Name)
	switch init {
	case "systemd":
		return plan{
			path: filepath.Join(cmp.Or(dir, "/etc/systemd/system"), packaging.AgentUnit), source: packaging.AgentUnit, mode: 0o644,
			enable: [][]string{{"systemctl", "daemon-reload"}, {"systemctl", "enable", Name}},
			start:  []string{"systemctl", "start", Name}, logs: "journalctl -u " + Name,
			disable: [][]string{{"systemctl", "disable", "--now", Name}},
		}, nil
	case "openrc":
		return plan{
			path: script, source: packaging.AgentOpenRC, mode: 0o755,
			enable: [][]string{{"rc-update", "add", Name, "default"}}, start: []string{"rc-service", Name, "start"}, logs: syslog,
			disable: [][]string{{"rc-service", "--ifstarted", Name, "stop"}, {"rm", "-f", "/etc/runlevels/default/" + Name}},
		}, nil
	case "script":
		p := plan{path: script, source: packaging.AgentInit, mode: 0o755, start: []string{script, "start"}, logs: syslog}
		p.disable = [][]string{{script, "stop"}, {"rm", "-f", "/etc/init.d/S90" + Name}}
		if onPath("update-rc.d") {
			p.enable = [][]string{{"update-rc.d", Name, "defaults"}}
			p.disable = append(p.disable, []string{"update-rc.d", "-f", Name, "remove"})
		} else if rcS, _ := os.ReadFile("/etc/init.d/rcS"); strings.Contains(string(rcS), "/etc/init.d/S") { // as in Buildroot
			p.enable = [][]string{{"ln", "-sf", script, "/etc/init.d/S90" + Name}}
		}
		return p, nil
	default:
		return plan{}, api.Errorf(api.CodeInvalid, "the service manager %.40q is not known", init).WithHint("use --init systemd, openrc or script")
	}
}

// write writes the unit or the script for this binary. It keeps a copy of each file that was different, and
// returns a line about each copy.
func (p plan) write(ctx context.Context, o Options) (kept string, _ error) {
	binary, err := executable()
	if err != nil {
		return "", fmt.Errorf("find own binary: %w", err)
	}
	for _, path := range []string{binary, o.DataDir} {
		if !plainPath.MatchString(path) {
			return "", api.Errorf(api.CodeInvalid, "a service cannot use the path %q", path).WithHint("use an absolute path without spaces and special characters")
		}
	}
	files := map[string]string{p.path: p.source}
	if o.KeepUnit && hasUnit(ctx, o.Offline) {
		delete(files, p.path)
	} else if err := p.checkVisible(binary, o); err != nil {
		return "", err
	}
	if o.System && p.source == packaging.AgentUnit {
		files[p.dropIn()] = packaging.AgentSystem
	}
	for path, source := range files {
		text, err := packaging.Unit(source, binary)
		if err != nil {
			return "", err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return "", err
		}
		text = withDataDir(text, o.DataDir)
		if old, err := os.ReadFile(path); err == nil && string(old) != text {
			if err := durable.WriteFile(path+".bak", old, configMode); err != nil { // no service manager reads such a file
				return "", err
			}
			kept += "replaced " + path + ", and kept it as " + path + ".bak\n"
		}
		if err := durable.WriteFile(path, []byte(text), p.mode); err != nil {
			return "", err
		}
	}
	return kept, nil
}

// hasUnit reports whether systemd has a unit for the agent.
func hasUnit(ctx context.Context, offline bool) bool {
	if !offline {
		return run(ctx, []string{"systemctl", "cat", Name}) == nil
	}
	return slices.ContainsFunc([]string{"/etc", "/usr/lib", "/lib"}, func(dir string) bool {
		return exists(filepath.Join(dir, "systemd/system", packaging.AgentUnit))
	})
}

// dropIn returns the path of the file that lifts the sandbox of a unit.
func (p plan) dropIn() string { return filepath.Join(p.path+".d", "system.conf") }

// checkVisible refuses a binary or a data directory that the unit's sandbox would hide.
func (p plan) checkVisible(binary string, o Options) error {
	switch {
	case p.source != packaging.AgentUnit || o.System || exists(p.dropIn()):
		return nil
	case hiddenPath.MatchString(binary):
		return api.Errorf(api.CodeInvalid, "the service could not start: its sandbox hides %s", binary).
			WithHint("copy the binary, and run this command with the copy: install %s /usr/local/bin/redflag", binary)
	case hiddenPath.MatchString(filepath.Clean(o.DataDir)):
		return api.Errorf(api.CodeInvalid, "the service could not keep its data: its sandbox hides %s", o.DataDir).
			WithHint("choose a --data-dir outside of home and temporary directories, or add --system")
	default:
		return nil
	}
}

// withDataDir changes the data directory in a unit or a script. systemd's StateDirectory is always
// in /var/lib, which may be read-only.
func withDataDir(text, dir string) string {
	if dir == DefaultDataDir {
		return text
	}
	return strings.NewReplacer(DefaultDataDir, dir,
		"[Unit]\n", "[Unit]\nRequiresMountsFor="+dir+"\n",
		"StateDirectory="+Name, "ExecStartPre=+mkdir -p "+dir+"\nReadWritePaths=-"+dir,
	).Replace(text)
}

// activate enables the service, and starts it if it has a configuration.
func (p plan) activate(ctx context.Context) (Result, error) {
	if err := run(ctx, p.enable...); err != nil {
		return Result{}, err
	}
	if !exists(ConfigFile()) {
		return Result{}, api.Errorf(api.CodeConflict, "the service %s is installed but not running: %s does not exist", Name, ConfigFile()).
			WithHint("run this command again with --node, --region and --token; or create the file (see docs/operations/deployment.md), then: %s", shellLine(p.start))
	}
	next := p.logs
	if len(p.enable) == 0 {
		next = "have the machine run this with each boot: " + shellLine(p.start)
	}
	return Result{"the agent is running as " + filepath.Base(p.path), next}, run(ctx, p.start)
}

func run(ctx context.Context, commands ...[]string) error {
	for _, argv := range commands {
		if output, err := exec.CommandContext(ctx, argv[0], argv[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", shellLine(argv), err, output)
		}
	}
	return nil
}

func shellLine(commands ...[]string) string {
	var lines []string
	for _, argv := range commands {
		lines = append(lines, strings.Join(argv, " "))
	}
	return strings.Join(lines, " && ")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func onPath(program string) bool {
	_, err := exec.LookPath(program)
	return err == nil
}
