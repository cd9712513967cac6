package compose

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/dotenv"
	composeloader "github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/compose-spec/compose-go/v2/utils"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v4"

	"redflag/api"
)

// machineVariables are those of the publisher's shell that each machine has too, maybe with
// another value.
var machineVariables = []string{"HOME", "PATH", "PWD", "TMPDIR", "TZ", "LANG", "LC_ALL"}

// loader reads a project from the files that are published, as docker compose does on a machine.
// What these files lack, it does not find either.
type loader struct {
	artifact string
	source   string // the publisher's directory
	file     string // the only published file of source; empty for all
	root     string // the copy that is published
	early    bool   // source is a bundle of an earlier version: see Renew
	// perMachine has the values that depend on variables which only machines have.
	perMachine map[string]bool
	// pinnedVariables are required by names of images, and only the publisher's shell has them.
	// Machines give them any value: the pins replace these names.
	pinnedVariables []string
	required        map[string]bool // variables that were required and missing in some reading
}

// load returns the project with the variables of the publisher's shell, so that CI can set the tag
// of an image there. Everything else must be the same without them.
func (l *loader) load(ctx context.Context) (*types.Project, error) {
	logrus.SetOutput(io.Discard) // compose-go warns there
	all := utils.GetAsEqualsMap(os.Environ())
	all["PWD"] = l.root // machines run Compose in the project
	machine := map[string]string{}
	for _, name := range machineVariables {
		if v, ok := all[name]; ok {
			machine[name] = v
		}
	}
	if err := l.addDotEnv(all, l.source); err != nil {
		return nil, err
	}
	if err := l.addDotEnv(machine, l.root); err != nil {
		return nil, err
	}
	if l.early {
		return l.loadEarly(ctx, machine)
	}
	used := map[string]bool{}
	p, err := l.read(ctx, all, used)
	if err != nil {
		return nil, err
	}
	written, err := l.read(ctx, all, used, cli.WithResolvedPaths(false))
	if err != nil {
		return nil, err
	}
	if err := l.checkWithin(written); err != nil {
		return nil, err
	}
	// The pins give machines the images, also where only the publisher's shell names them.
	there, err := l.read(ctx, machine, used, cli.WithConsistency(false))
	if err != nil {
		return nil, err
	}
	l.pinnedVariables = slices.DeleteFunc(slices.Sorted(maps.Keys(l.required)), func(name string) bool { return all[name] == "" || machine[name] != "" })
	if sameButImages(p, there) {
		return p, nil
	}
	addPassedOn(used, p)
	var missing []string
	for name, here := range all {
		if value, has := machine[name]; has && (value == here || slices.Contains(machineVariables, name)) || !used[name] {
			continue
		}
		with := maps.Clone(machine)
		with[name] = here
		if changed, err := l.read(ctx, with, map[string]bool{}, cli.WithConsistency(false)); err != nil || !sameButImages(changed, there) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return p, nil
	}
	slices.Sort(missing)
	return nil, api.Errorf(api.CodeInvalid, "machines would not have these variables, which only your shell or an unpublished .env sets: %s", strings.Join(missing, ", ")).
		WithHint("write them into the file .env of the published directory; for a value of each machine, use its labels, such as ${REDFLAG_LABEL_site}")
}

// addDotEnv adds the variables of the file .env in dir that env does not have.
func (l *loader) addDotEnv(env map[string]string, dir string) error {
	file := filepath.Join(dir, ".env")
	if info, err := os.Stat(file); err != nil || info.IsDir() {
		return nil //nolint:nilerr // there is none
	}
	more, err := dotenv.GetEnvFromFile(env, []string{file})
	if err != nil {
		return l.explain(err)
	}
	for k, v := range more {
		if _, set := env[k]; !set {
			env[k] = v
		}
	}
	return nil
}

// read reads the project with some variables, and adds to used those that it names.
func (l *loader) read(ctx context.Context, env map[string]string, used map[string]bool, more ...cli.ProjectOptionsFn) (*types.Project, error) {
	options := []cli.ProjectOptionsFn{
		cli.WithEnv(pairs(env)), l.defaultFiles, cli.WithDefaultProfiles(), cli.WithResolvedPaths(true),
		cli.WithoutEnvironmentResolution, cli.WithoutLabelsResolution, // such files may be on the machines only
		cli.WithLoadOptions(func(o *composeloader.Options) {
			if o.Interpolate != nil {
				o.Interpolate.Substitute = func(text string, env template.Mapping) (string, error) { return l.substitute(text, env, used) }
			}
		}),
	}
	o, err := cli.NewProjectOptions(l.chosen(env), append(options, more...)...)
	if err != nil {
		return nil, l.explain(err)
	}
	if env[consts.ComposeProjectName] == "" && !namesProject(o.ConfigPaths) {
		o.Name = l.defaultName()
	}
	p, err := o.LoadProject(ctx)
	if err != nil {
		return nil, l.explain(err)
	}
	return p, nil
}

// defaultName returns the name of a project whose files have none.
func (l *loader) defaultName() string {
	return composeloader.NormalizeProjectName(strings.NewReplacer(".", "_", "+", "_").Replace(l.artifact))
}

// chosen returns the Compose files that the publisher has named: as the only file, or with
// COMPOSE_FILE.
func (l *loader) chosen(env map[string]string) (files []string) {
	if l.file != "" {
		return []string{filepath.Join(l.root, l.file)}
	}
	names := env[consts.ComposeFilePath]
	if names == "" {
		return nil
	}
	separator := env[consts.ComposePathSeparator]
	if separator == "" {
		separator = string(os.PathListSeparator)
	}
	for name := range strings.SplitSeq(names, separator) {
		if rel, err := filepath.Rel(l.source, name); filepath.IsAbs(name) && err == nil {
			name = rel
		}
		files = append(files, filepath.Join(l.root, name))
	}
	return files
}

// defaultFiles finds compose.yaml and its relatives in the published directory, unless files were
// chosen. compose-go alone would search the parents too.
func (l *loader) defaultFiles(o *cli.ProjectOptions) error {
	if len(o.ConfigPaths) > 0 {
		return nil
	}
	if err := errors.Join(cli.WithWorkingDirectory(l.root)(o), cli.WithDefaultConfigPath(o)); err != nil {
		return err
	}
	if len(o.ConfigPaths) > 0 {
		if _, ok := l.published(o.ConfigPaths[0]); ok {
			return nil
		}
	}
	return api.Errorf(api.CodeInvalid, "%s has no Compose file", l.source).WithHint("name it compose.yaml, or name your files in COMPOSE_FILE")
}

// namesProject reports whether one of the files names the project.
func namesProject(files []string) bool {
	return slices.ContainsFunc(files, func(file string) bool {
		var top struct{ Name string }
		b, err := os.ReadFile(file)
		return err == nil && yaml.Unmarshal(b, &top) == nil && top.Name != ""
	})
}

// published returns the path of a file or directory within the project, and whether it is in there.
func (l *loader) published(path string) (rel string, ok bool) {
	rel, err := filepath.Rel(l.root, path)
	return rel, err == nil && filepath.IsLocal(rel)
}

// config returns the published files that Compose itself reads, as far as the project lists them.
func (l *loader) config(p *types.Project) []string {
	files := []string{".env"}
	for _, f := range p.ComposeFiles {
		if rel, ok := l.published(f); ok {
			files = append(files, filepath.ToSlash(rel))
		}
	}
	return files
}

// named returns a path as the publisher knows it.
func (l *loader) named(path string) string {
	if rel, err := filepath.Rel(l.root, path); err == nil {
		return filepath.Join(l.source, rel)
	}
	return path
}

// explain returns an error of compose-go in terms of the publisher's files.
func (l *loader) explain(err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	text := strings.ReplaceAll(err.Error(), l.root+string(filepath.Separator), "")
	text = strings.ReplaceAll(text, filepath.Dir(l.root)+string(filepath.Separator), "../")
	e := api.Errorf(api.CodeInvalid, "the Compose project cannot be published: %s", text)
	if l.file != "" && errors.Is(err, os.ErrNotExist) {
		return e.WithHint("publish the directory %s, with all that the file needs", l.source)
	}
	return e.WithHint("docker compose config shows what Compose makes of it; all that it needs must be in the published directory")
}

func pairs(env map[string]string) []string {
	out := make([]string, 0, len(env))
	for k, v := range env {
		out = append(out, k+"="+v)
	}
	return out
}
