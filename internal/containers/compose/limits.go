package compose

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"redflag/internal/base/durable"
	"redflag/internal/base/textfile"
)

// Limits of a project, which compose-go lacks: forty lines that each double a variable need a terabyte.
const (
	maxFile     = 4 << 20   // bytes of a Compose file
	maxFiles    = 1000      // Compose files, counting each include
	maxVariable = 128 << 10 // bytes of one variable, which is also the limit of Linux
	maxExpanded = 16 << 20  // bytes that variables add to an env file, or to the Compose files
	maxDefaults = 100       // forms such as ${A:-b} in one line, each of which reads the line again
)

// expansion counts the bytes that variables add to a text.
type expansion struct {
	bytes int
	err   error
}

// limit returns env with empty values from the moment that a limit is exceeded. Then e.err is set.
func (e *expansion) limit(env template.Mapping) template.Mapping {
	return func(name string) (string, bool) {
		value, ok := env(name)
		if e.bytes += len(value); e.err == nil && e.bytes > maxExpanded {
			e.err = fmt.Errorf("the variables expand to more than %d bytes", maxExpanded)
		}
		if e.err = cmp.Or(e.err, checkVariable(name, value)); e.err != nil {
			return "", true
		}
		return value, ok
	}
}

func checkVariable(name, value string) error {
	if len(value) > maxVariable {
		return fmt.Errorf("the variable %.80s is larger than %d bytes", name, maxVariable)
	}
	return nil
}

var defaultPattern = regexp.MustCompile(`\$\{\w+:?[-+?]`)

func checkDefaults(text string) error {
	for line := range strings.Lines(text) {
		if len(defaultPattern.FindAllStringIndex(line, maxDefaults+1)) > maxDefaults {
			return fmt.Errorf("a line has more than %d variables with a default", maxDefaults)
		}
	}
	return nil
}

// addEnvFiles adds the variables of env files to env, unless env already has them. It skips missing files.
func addEnvFiles(env map[string]string, files ...string) error {
	found := map[string]string{}
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.IsDir() {
			continue
		}
		b, err := durable.ReadFile(file, textfile.MaxSize)
		if err != nil {
			return err
		}
		if textfile.IsUTF16(b) {
			return fmt.Errorf("%s is in UTF-16, which Compose on the machines cannot read: save it as UTF-8", file)
		}
		if err := parseEnv(b, file, env, found); err != nil {
			return err
		}
	}
	maps.Copy(found, env)
	maps.Copy(env, found)
	return nil
}

// quotedValue matches the end of those errors of compose-go that quote a line, which may hold a password.
var quotedValue = regexp.MustCompile(`(?s)(unterminated quoted value|in variable name|Invalid template).*`)

// parseEnv adds the variables of an env file to found. References prefer the variables in env.
func parseEnv(b []byte, file string, env, found map[string]string) error {
	if err := checkDefaults(string(b)); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	var e expansion
	lookUp := e.limit(func(name string) (string, bool) {
		value, ok := env[name]
		if !ok {
			value, ok = found[name]
		}
		return value, ok
	})
	err := dotenv.ParseWithFormat(bytes.NewReader(b), file, found, dotenv.LookupFn(lookUp), dotenv.DotEnv)
	for name, value := range found {
		e.err = cmp.Or(e.err, checkVariable(name, value))
	}
	if e.err != nil {
		return fmt.Errorf("%s: %w", file, e.err)
	}
	if err != nil {
		return fmt.Errorf("%.500s", quotedValue.ReplaceAllString(err.Error(), "$1"))
	}
	return nil
}

// survey applies the limits to the files of a project before compose-go opens them. It leaves all
// other mistakes to compose-go.
type survey struct {
	files int
	expansion
}

// references are the parts of a Compose document that name other files.
type references struct {
	Include  []any
	Services map[string]struct{ Extends any }
}

// check reads Compose files and what they include or extend. dir is the directory of their project.
func (s *survey) check(files []string, dir string, env map[string]string) error {
	documents, err := s.read(files...)
	if err != nil {
		return err
	}
	for _, document := range documents {
		for _, include := range document.Include {
			if err := s.checkInclude(include, dir, maps.Clone(env)); err != nil {
				return err
			}
		}
	}
	return s.checkBases(documents, dir, env, map[string]bool{})
}

// read returns the documents of those files that exist.
func (s *survey) read(files ...string) (all []references, err error) {
	for _, file := range files {
		if info, err := os.Stat(file); err != nil || info.IsDir() {
			continue
		}
		if s.files++; s.files > maxFiles {
			return nil, fmt.Errorf("%s is in an include cycle, or the project includes more than %d files", file, maxFiles)
		}
		b, err := textfile.Read(file, maxFile)
		if err != nil {
			return nil, err
		}
		all = append(all, referencesOf(b)...)
	}
	return all, nil
}

func referencesOf(b []byte) (all []references) {
	for documents := yaml.NewDecoder(bytes.NewReader(b)); ; {
		var document yaml.Node
		if documents.Decode(&document) != nil {
			return all
		}
		var found references
		_ = document.Decode(&found) // a service of the wrong type does not hide the others
		all = append(all, found)
	}
}

// checkBases reads the files whose services the documents extend, each once: a file may extend itself.
func (s *survey) checkBases(documents []references, dir string, env map[string]string, seen map[string]bool) error {
	var named []any
	for _, document := range documents {
		for _, service := range document.Services {
			fields, _ := service.Extends.(map[string]any)
			named = append(named, fields["file"])
		}
	}
	for _, file := range s.paths(named, dir, env) {
		if seen[file] {
			continue
		}
		seen[file] = true
		bases, err := s.read(file)
		if err != nil {
			return err
		}
		if err := s.checkBases(bases, filepath.Dir(file), env, seen); err != nil {
			return err
		}
	}
	return s.err
}

func (s *survey) checkInclude(include any, dir string, env map[string]string) error {
	fields, long := include.(map[string]any)
	if !long {
		fields = map[string]any{"path": include}
	}
	files, envFiles := s.paths(fields["path"], dir, env), s.paths(fields["env_file"], dir, env)
	if len(files) == 0 {
		return nil
	}
	project := append(s.paths(fields["project_directory"], dir, env), filepath.Dir(files[0]))[0]
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(project, ".env")}
	}
	if err := addEnvFiles(env, envFiles...); err != nil {
		return err
	}
	return s.check(files, project, env)
}

// paths resolves a path, or a list of paths.
func (s *survey) paths(value any, dir string, env map[string]string) (paths []string) {
	list, _ := value.([]any)
	for _, item := range append(list, value) {
		path, ok := item.(string)
		if !ok || checkDefaults(path) != nil {
			continue
		}
		path, _ = template.Substitute(path, s.limit(types.Mapping(env).Resolve))
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		paths = append(paths, path)
	}
	return paths
}
