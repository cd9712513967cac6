package system

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"redflag/agent/process"
	"redflag/api"
)

// engineTime is how long a container engine may take to answer.
const engineTime = 20 * time.Second

// engines returns the paths of the engines that can be asked. A Docker that is switched off is left out:
// its socket would start it, and it would then rewrite the firewall.
func (s *System) engines(ctx context.Context) (programs []string) {
	for _, engine := range []string{"docker", "podman"} { // they have the same options
		if program := s.Program(engine); program != "" && (engine != "docker" || !s.startsOnUse(ctx, engine)) {
			programs = append(programs, program)
		}
	}
	return programs
}

func askEngine(ctx context.Context, argv ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: argv, Timeout: engineTime})
}

// Images lists the container images of the machine. An engine that does not answer is skipped: it
// may be stopped, or not allowed for the agent.
func (s *System) Images(ctx context.Context) []api.MachineImage {
	var found []api.MachineImage
	for _, program := range s.engines(ctx) {
		out, err := askEngine(ctx, program, "images", "--digests", "--format", "{{.Repository}}:{{.Tag}}\t{{.Digest}}")
		if err == nil {
			found = append(found, parseImages(out)...)
		}
	}
	slices.SortFunc(found, func(a, b api.MachineImage) int { return strings.Compare(a.Name+a.Digest, b.Name+b.Digest) })
	return slices.Compact(found)
}

// parseImages reads lines with a name and a digest. Images without a name or digest were built
// on the machine, and are left out.
func parseImages(out string) (found []api.MachineImage) {
	for line := range strings.Lines(out) {
		text, digest, _ := strings.Cut(strings.TrimSpace(line), "\t")
		text = strings.TrimSuffix(text, ":<none>")
		ref, err := name.ParseReference(text)
		if err != nil || !strings.HasPrefix(digest, "sha256:") {
			continue
		}
		image := api.Registry(ref.Context().RegistryStr()) + "/" + ref.Context().RepositoryStr()
		if tag, ok := ref.(name.Tag); ok && strings.HasSuffix(text, ":"+tag.TagStr()) {
			image += ":" + tag.TagStr()
		}
		found = append(found, api.MachineImage{Name: clip(image), Digest: clip(digest)})
	}
	return found
}
