// Package compose turns a Compose project into a bundle of scripts, so that agents can run its
// services.
//
// It decides which parts of a project are published, and reads them as docker compose would. It pins images by
// digest, and refuses a project that needs something machines would lack. It must never put a value into the
// bundle that the publisher has not written into the project.
package compose

import (
	"context"
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"redflag/api"
)

// scripts run on the machines: see docs/operations/compose.md.
//
//go:embed scripts
var scripts embed.FS

// Files of a bundle, beside the scripts.
const (
	dirProject   = "project"    // the published files
	filePlan     = "plan"       // the scripts' settings, as shell variables
	fileFiles    = "files"      // the published files: see manifest
	fileDirs     = "dirs"       // permissions and path of each published directory
	fileWritable = "writable"   // the published paths that services can write to, one per line
	fileImages   = "images"     // the images, one per line
	fileTags     = "image-tags" // each image and its tag in the Compose file; agents read it for their scans
	filePins     = "pins.yaml"  // the last override of the project: images by digest
)

// Pin resolves an image name to a reference by digest.
type Pin func(ctx context.Context, image string) (string, error)

// Bundle writes a bundle of scripts to the empty directory dir. The scripts run the services of a
// Compose project as an artifact. source is the Compose file, or a directory that holds this file and the
// files that it needs.
func Bundle(ctx context.Context, artifact, source, dir string, pin Pin) error {
	l := loader{artifact: artifact}
	return l.bundle(ctx, source, dir, pin)
}

func (l *loader) bundle(ctx context.Context, source, dir string, pin Pin) error {
	info, err := os.Stat(source)
	if err != nil {
		return api.Errorf(api.CodeInvalid, "%s does not exist", source).WithHint("publish a Compose file, or a directory with one")
	}
	if source, err = filepath.Abs(source); err != nil {
		return err
	}
	l.source, l.root = source, filepath.Join(dir, dirProject)
	l.perMachine, l.required = map[string]bool{}, map[string]bool{}
	if !info.IsDir() {
		l.source, l.file = filepath.Split(source)
	}
	entries, err := publishFiles(l.source, l.file, l.root)
	if err != nil {
		return err
	}
	p, err := l.load(ctx)
	if err != nil {
		return err
	}
	var tags strings.Builder
	pins, images, err := pinned(ctx, l, p, func(ctx context.Context, image string) (string, error) {
		byDigest, err := pin(ctx, image)
		if tag := tagOf(image); tag != "" {
			fmt.Fprintln(&tags, byDigest, tag)
		}
		return byDigest, err
	})
	if err != nil {
		return err
	}
	plan, err := planOf(l, p)
	if err != nil {
		return err
	}
	used, data := l.usedPaths(p)
	files, dirs := manifest(entries, used, data, l.config(p))
	for name, text := range map[string]string{
		filePins: string(pins), fileImages: strings.Join(images, "\n") + "\n", filePlan: plan, fileFiles: files, fileDirs: dirs,
		fileWritable: strings.Join(data, "\n") + "\n", fileTags: tags.String(),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return writeScripts(dir)
}

func writeScripts(dir string) error {
	all, err := scripts.ReadDir("scripts")
	if err != nil {
		return err
	}
	for _, s := range all {
		b, err := scripts.ReadFile("scripts/" + s.Name())
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, s.Name()), b, 0o755); err != nil {
			return err
		}
	}
	return nil
}

// planOf returns what the scripts need to know. Names of projects, services, profiles and
// volumes have no character that the shell would interpret: the loader has checked them.
func planOf(l *loader, p *types.Project) (string, error) {
	var files, services, volumes []string
	for _, f := range p.ComposeFiles {
		rel, ok := l.published(f)
		if !ok || strings.ContainsAny(rel, "'|") {
			return "", api.Errorf(api.CodeInvalid, "the Compose file %s cannot be published", l.named(f)).WithHint("rename it, or move it into the published directory")
		}
		files = append(files, rel)
	}
	for _, name := range p.ServiceNames() {
		if s := p.Services[name]; s.GetScale() > 0 {
			services = append(services, name)
		}
	}
	for _, key := range p.VolumeNames() {
		v := p.Volumes[key]
		switch {
		case bool(v.External):
		case v.Name == p.Name+"_"+key:
			volumes = append(volumes, "+"+key) // the machine prefixes it with the project's name
		default:
			volumes = append(volumes, v.Name)
		}
	}
	var plan strings.Builder
	for _, v := range []struct{ name, value string }{
		{"project", p.Name},
		{"files", strings.Join(files, "|")},
		{"services", strings.Join(services, " ")},
		{"volumes", strings.Join(volumes, " ")},
		{"profiles", strings.Join(p.Profiles, ",")},
		{"pinned", strings.Join(l.pinnedVariables, " ")},
		{"kinds", strings.Join(kindsOf(p), " ")},
	} {
		if strings.ContainsAny(v.value, "'\n") {
			return "", api.Errorf(api.CodeInvalid, "%s: %.200q cannot be published", v.name, v.value)
		}
		fmt.Fprintf(&plan, "%s='%s'\n", v.name, v.value)
	}
	if l.early { // early bundles take over existing containers and volumes
		plan.WriteString("REDFLAG_PARAM_takeover=yes\n")
	}
	return plan.String(), nil
}

// kindsOf returns SERVICE=KIND for the services whose files say whether they end:
//
//	job     another service waits for its end, so it must end with 0
//	server  it has ports, so it must run
//	once    it has restart: "no", so the install waits for its end, as long as it may
func kindsOf(p *types.Project) (kinds []string) {
	awaited := map[string]bool{}
	for _, s := range p.Services {
		for name, d := range s.DependsOn {
			awaited[name] = awaited[name] || d.Condition == types.ServiceConditionCompletedSuccessfully
		}
	}
	for _, name := range p.ServiceNames() {
		switch s := p.Services[name]; {
		case awaited[name]:
			kinds = append(kinds, name+"=job")
		case len(s.Ports) > 0:
			kinds = append(kinds, name+"=server")
		case s.Restart == types.RestartPolicyNo && s.HealthCheck == nil:
			kinds = append(kinds, name+"=once")
		}
	}
	return kinds
}
