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

// engineTime is how long a container engine may take to list its images.
const engineTime = 20 * time.Second

// engines are the commands that list images: name, tab, digest. Docker and Podman have the same
// options.
var engines = []string{"docker", "podman"}

// Images lists the container images of the machine. An engine that does not answer is skipped: it
// may be stopped, or not allowed for the agent.
func (s *System) Images(ctx context.Context) []api.MachineImage {
	var found []api.MachineImage
	for _, engine := range engines {
		program := s.Program(engine)
		if program == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, engineTime)
		out, err := process.Ask(ctx, process.Question{Argv: []string{program, "images", "--digests", "--format", "{{.Repository}}:{{.Tag}}\t{{.Digest}}"}})
		cancel()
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
