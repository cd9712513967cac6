package compose

import (
	"cmp"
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
	composeloader "github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/compose-spec/compose-go/v2/utils"
	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v4"

	"redflag/api"
)

// machineVariables are the variables that both the publisher's shell and every machine set, possibly to
// different values.
var machineVariables = []string{"HOME", "PATH", "PWD", "TMPDIR", "TZ", "LANG", "LC_ALL"}

// loader reads a project from the files that are published, as docker compose does on a machine.
// It finds nothing that is missing from these files.
type loader struct {
	artifact string
	source   string // the publisher's directory
	file     string // the only published file of source; empty if all are published
	root     string // the copy that is published
	early    bool   // source is a bundle of an earlier version: see Renew
	// perMachine holds the values that depend on variables which are set only on machines.
	perMachine map[string]bool
	// pinnedVariables are the variables that image names require and that only the publisher's shell sets.
	// Machines may give them any value, because the pins replace these image names.
	pinnedVariables []string
	required        map[string]bool // required variables that were missing in any call of read
}

// load returns the project with the variables of the publisher's shell, so that CI can set the tag
// of an image there. Apart from the images, the project must be the same without these variables.
func (l *loader) load(ctx context.Context) (*types.Project, error) {
	logrus.SetOutput(io.Discard) // compose-go logs its warnings through logrus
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
	// Machines get the images from the pins, even if only the publisher's shell names them.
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
		WithHint("write them into the file .env of the published directory; for a value that differs between machines, use labels, such as ${REDFLAG_LABEL_site}")
}

// addDotEnv adds the variables of the file .env in dir to env, unless env already has them.
func (l *loader) addDotEnv(env map[string]string, dir string) error {
	if err := addEnvFiles(env, filepath.Join(dir, ".env")); err != nil {
		return l.explain(err)
	}
	return nil
}

// read reads the project with the variables in env, and adds each variable that the project references to used.
func (l *loader) read(ctx context.Context, env map[string]string, used map[string]bool, more ...cli.ProjectOptionsFn) (*types.Project, error) {
	var expanded expansion
	options := []cli.ProjectOptionsFn{
		cli.WithEnv(pairs(env)), l.defaultFiles, cli.WithDefaultProfiles(), cli.WithResolvedPaths(true),
		cli.WithoutEnvironmentResolution, cli.WithoutLabelsResolution, // env and label files may exist only on the machines
		cli.WithLoadOptions(func(o *composeloader.Options) {
			if o.Interpolate != nil {
				o.Interpolate.Substitute = func(text string, env template.Mapping) (string, error) {
					if err := checkDefaults(text); err != nil {
						return "", err
					}
					out, err := l.substitute(text, expanded.limit(env), used)
					return out, cmp.Or(expanded.err, err)
				}
			}
		}),
	}
	o, err := cli.NewProjectOptions(l.chosen(env), append(options, more...)...)
	if err != nil {
		return nil, l.explain(err)
	}
	if err := new(survey).check(o.ConfigPaths, filepath.Dir(o.ConfigPaths[0]), env); err != nil {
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

// defaultName returns the name for a project whose files do not set one.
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

// defaultFiles finds compose.yaml and the other default file names in the published directory, unless files were
// chosen. By default compose-go would search the parent directories too.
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

// published returns path relative to the project, and whether it lies inside the project.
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

// explain rewords an error of compose-go in terms of the publisher's files.
func (l *loader) explain(err error) error {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e
	}
	text := strings.ReplaceAll(err.Error(), l.root+string(filepath.Separator), "")
	text = strings.ReplaceAll(text, filepath.Dir(l.root)+string(filepath.Separator), "../")
	e := api.Errorf(api.CodeInvalid, "the Compose project cannot be published: %s", text)
	if l.file != "" && errors.Is(err, os.ErrNotExist) {
		return e.WithHint("publish the directory %s, with everything that the file needs", l.source)
	}
	return e.WithHint("docker compose config shows how Compose reads the project; everything that the project needs must be in the published directory")
}

func pairs(env map[string]string) []string {
	out := make([]string, 0, len(env))
	for k, v := range env {
		out = append(out, k+"="+v)
	}
	return out
}
