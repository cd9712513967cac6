package artifacts

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"reflect"
	"time"

	"github.com/spf13/pflag"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/textfile"
	"redflag/internal/containers/compose"
	"redflag/publish"
)

// maxMetaData is the maximum size of the file of --meta-data, in bytes. The limit for
// signed metadata is lower.
const maxMetaData = 1 << 20

// InstallFlags are the flags that determine how agents install the payload.
type InstallFlags struct {
	Kind, module        string
	metaData            string // path of a file
	params              map[string]string
	Checks              []string
	restart             []string
	Within, StepTimeout time.Duration
	unpack, preserve    bool
	NoRollback          bool
	composed            string // directory of the bundle, for a Compose project
	platform            platformFlags
}

func (i *InstallFlags) add(f *pflag.FlagSet) {
	f.StringVar(&i.Kind, "type", string(api.InstallFile), "how agents install the payload: file, archive, deb, exec, compose, self, module, msi, exe, rauc or swupdate")
	f.StringVar(&i.module, "module", "", "name of the update module, for --type module")
	f.BoolVar(&i.unpack, "unpack", false, "with --type module: unpack the payload, which must be an archive, and pass its files to the module one by one")
	f.StringToStringVar(&i.params, "param", nil, "parameter for scripts and modules, KEY=VALUE; may be repeated")
	f.StringVar(&i.metaData, "meta-data", "", "with --type module: file with a JSON object that the module gets as its meta-data, instead of the --param values")
	f.BoolVar(&i.preserve, "preserve", false, "preserve owners, setuid, setgid and sticky bits, extended attributes and capabilities of an archive; the owners must exist on the machines")
	f.StringArrayVar(&i.Checks, "check", nil, "health check after the install: command:LINE, http:URL, tcp:HOST:PORT, unit:NAME, or contact (the machine still reaches a node, which is checked by default); a check command runs in the directory /, and finds the installed file or archive in /var/lib/redflag-agent/artifacts/NAME/current; may be repeated")
	f.StringArrayVar(&i.restart, "restart", nil, "systemd service that machines restart before the checks, and after a rollback; may be repeated")
	f.DurationVar(&i.Within, "check-within", 0, "time within which every check must pass (default 1m); the contact check has 10m, unless you name it with --check contact")
	f.DurationVar(&i.StepTimeout, "step-timeout", 0, "timeout of each script and each call of a package manager; dpkg may take twelve times as long while it makes progress (default 10m; 1h for --type compose)")
	f.BoolVar(&i.NoRollback, "no-rollback", false, "mark the version as a point of no return, such as a migration of data: machines never undo it, and rollout rollback refuses it; a package (--type deb) is then installed even if the previous one cannot be kept")
	i.platform.add(f)
}

// typeCompose is the type of a Compose project. Agents get it as a bundle of scripts.
const typeCompose = "compose"

// bundle makes a bundle of a Compose project in a temporary directory, which clean removes. It
// returns other payloads unchanged.
func (i *InstallFlags) bundle(ctx context.Context, artifact, source string) (dir string, clean func(), err error) {
	if i.Kind != typeCompose {
		return source, func() {}, nil
	}
	temp, err := os.MkdirTemp("", "redflag-compose-")
	if err != nil {
		return "", nil, err
	}
	clean = func() { _ = os.RemoveAll(temp) }
	dir = filepath.Join(temp, typeCompose) // its name is signed
	if err = os.Mkdir(dir, 0o755); err == nil {
		err = compose.Bundle(ctx, artifact, source, dir, compose.Digest)
	}
	if err != nil {
		clean()
		return "", nil, err
	}
	i.Kind, i.composed = string(api.InstallExec), dir
	return dir, clean, nil
}

// These values of --check set a field of api.Install instead of adding an api.HealthCheck.
const (
	checkContact = "contact"
	// CheckServices sets api.Install.CheckServices.
	CheckServices = "services"
)

// Install returns the install options that the flags describe, or nil for a plain file with default options.
func (i *InstallFlags) Install() (*api.Install, error) {
	how := &api.Install{
		Type: api.InstallType(i.Kind), Module: i.module, Params: i.params, Restart: i.restart,
		CheckWithin: api.Duration(i.Within), StepTimeout: api.Duration(i.StepTimeout), Preserve: i.preserve,
		Irreversible: i.NoRollback, NoRollback: i.NoRollback && i.Kind == string(api.InstallDeb),
	}
	i.platform.addTo(how)
	if i.metaData != "" {
		b, err := textfile.Read(i.metaData, maxMetaData)
		if err != nil {
			return nil, cli.Usagef("--meta-data: %w", err)
		}
		how.MetaData = string(b)
	}
	if i.unpack {
		how.UnpackedFiles = 1 // measured when it is published
	}
	for _, s := range i.Checks {
		if s == checkContact {
			how.ContactWithin = cmp.Or(how.CheckWithin, publish.ContactTime(how))
			continue
		}
		if s == CheckServices {
			how.CheckServices = true
			continue
		}
		c, err := api.ParseHealthCheck(s)
		if err != nil {
			return nil, cli.WrongUsage(err)
		}
		how.Checks = append(how.Checks, c)
	}
	if i.composed != "" {
		return how, compose.Complete(how, i.composed)
	}
	if reflect.DeepEqual(how, &api.Install{Type: api.InstallFile}) {
		return nil, nil //nolint:nilnil // documented: a plain file
	}
	return how, nil
}
