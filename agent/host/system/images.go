package system

import (
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"

	"redflag/agent/host/process"
	"redflag/api"
	"redflag/internal/base/durable"
)

// engineTime is how long a container engine may take to answer.
const engineTime = 20 * time.Second

// engines returns the paths of the engines that can be asked, and whether these are all. A Docker that is switched
// off is left out: its socket would start it, and it would then rewrite the firewall. Podman creates its
// storage at the first question.
func (s *System) engines(ctx context.Context) (programs []string, all bool) {
	all = true
	for _, engine := range []string{"docker", "podman"} { // they have the same options
		switch program := s.Program(engine); {
		case program == "":
		case s.Untouched, engine == "docker" && s.startsOnUse(ctx, engine):
			all = false
		default:
			programs = append(programs, program)
		}
	}
	return programs, all
}

func askEngine(ctx context.Context, argv ...string) (string, error) {
	return process.Ask(ctx, process.Question{Argv: argv, Timeout: engineTime})
}

// Images lists the container images of the machine. unknown is true if an engine has not answered: it may be
// stopped, or not allowed for the agent.
func (s *System) Images(ctx context.Context) (found []api.MachineImage, unknown bool) {
	programs, all := s.engines(ctx)
	for _, program := range programs {
		out, err := askEngine(ctx, program, "images", "--digests", "--format", "{{.Repository}}:{{.Tag}}\t{{.Digest}}")
		if all = all && err == nil; err == nil {
			found = append(found, parseImages(out)...)
		}
	}
	return sortedImages(found), !all
}

func sortedImages(images []api.MachineImage) []api.MachineImage {
	slices.SortFunc(images, func(a, b api.MachineImage) int { return strings.Compare(a.Name+a.Digest, b.Name+b.Digest) })
	return slices.Compact(images)
}

const (
	// fileImageTags is the file in which the bundle of a Compose project has a line "IMAGE@DIGEST TAG" for each image.
	fileImageTags = "image-tags"
	maxImageTags  = 256 << 10 // bytes
)

// WithComposeTags gives images the tags under which the Compose projects in the directories bundles name them.
// An engine knows no tag of an image that it has pulled by digest.
func WithComposeTags(images []api.MachineImage, bundles []string) []api.MachineImage {
	var lines strings.Builder
	for _, dir := range bundles {
		if b, err := durable.ReadFile(filepath.Join(dir, fileImageTags), maxImageTags); err == nil { // other bundles have none
			lines.Write(append(b, '\n'))
		}
	}
	return withTags(images, lines.String())
}

func withTags(images []api.MachineImage, lines string) (out []api.MachineImage) {
	tags := map[string][]string{}
	for line := range strings.Lines(lines) {
		pinned, tag, _ := strings.Cut(strings.TrimSpace(line), " ")
		repository, _, _ := strings.Cut(pinned, "@")
		if manifest, err := api.ImageManifest(repository, tag); err == nil && manifest.IsTag() {
			tags[pinned] = append(tags[pinned], tag)
		}
	}
	for _, image := range images {
		dir, base := path.Split(image.Name)
		base, _, tagged := strings.Cut(base, ":")
		named := tags[dir+base+"@"+image.Digest]
		if tagged || len(named) == 0 {
			out = append(out, image)
		}
		for _, tag := range named {
			out = append(out, api.MachineImage{Name: clip(dir + base + ":" + tag), Digest: image.Digest})
		}
	}
	return sortedImages(out)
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
