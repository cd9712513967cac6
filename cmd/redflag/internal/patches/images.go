package patches

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/rollouts"
)

func newImagesCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "images [IMAGE]",
		Short: "List the container images of machines, or prefetch one",
		Long: `List the container images of machines, and bring images to them.

The list comes from the last scan of each machine, and shows the images of Docker and
Podman, if the agent may query them. With an IMAGE it shows every digest under that
name, or with a tag under exactly that tag, and the machines that have images but not this one. Images of Compose projects have
the tags that their Compose files name.`,
		Example: `  redflag patches scan
  redflag images
  redflag images ghcr.io/example/shop
  redflag images prefetch ghcr.io/example/shop:2.1 --to label:site=berlin`,
		Args: cli.AtMostOneArg,
		RunE: cli.Connected(listImages),
	}
	cli.WithLimit(cmd)
	cli.AddClientFlags(cmd)
	cmd.PersistentFlags().Bool("json", false, "print JSON instead of text")
	cmd.AddCommand(newImagesPrefetch())
	return cmd
}

// maxImageRows is the number of images at which a node cuts its answer.
const maxImageRows = 1000

func listImages(cmd *cobra.Command, client *api.Client, args []string) error {
	path, q := "/v1/images", url.Values{"kind": {string(api.PackageImage)}}
	if len(args) == 1 {
		image, err := imageName(args[0])
		if err != nil {
			return err
		}
		path += "?image=" + url.QueryEscape(image)
		if i := strings.LastIndex(image, ":"); i > strings.LastIndex(image, "/") {
			q.Set("name", image[:i])
			q.Set("version", image[i+1:])
		}
	}
	var uses []api.ImageUse
	if err := client.Do(cmd.Context(), http.MethodGet, path, nil, &uses); err != nil {
		return err
	}
	totals, err := totalsOf(cmd, client, q)
	if err != nil && api.CodeOf(err) != api.CodeNotFound { // the earliest nodes have no list of packages
		return err
	}
	note := blindSpots(totals)
	if len(uses) >= maxImageRows {
		note += fmt.Sprintf("The list shows only the %d most used images. To see any other image, run redflag images IMAGE.\n", len(uses))
	}
	err = cli.Print(cmd, cli.FirstOf(cmd, uses), func(uses []api.ImageUse) error {
		var rows [][]string
		for _, u := range uses {
			rows = append(rows, []string{u.Name, cmp.Or(u.Digest, "missing"), strconv.Itoa(u.Machines), cli.Clipped(strings.Join(u.Agents, " "))})
		}
		return cli.PrintTable(cmd.OutOrStdout(), "No scan has found images yet.\n  next: to scan the machines, run: redflag patches scan",
			[]string{"IMAGE", "DIGEST", "MACHINES", "AGENTS"}, rows)
	})
	if err != nil {
		return err
	}
	return printBelow(cmd, note)
}

// imageName returns the whole name of an image: debian is docker.io/library/debian.
func imageName(text string) (string, error) {
	ref, err := name.ParseReference(text)
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "%.200q is not an image: %v", text, err).WithHint("write it as for docker pull, such as debian:12")
	}
	image := api.Registry(ref.Context().RegistryStr()) + "/" + ref.Context().RepositoryStr()
	if strings.HasSuffix(text, ":"+ref.Identifier()) {
		image += ":" + ref.Identifier()
	}
	return image, nil
}

func newImagesPrefetch() *cobra.Command {
	var flags rollouts.Prefetch
	cmd := &cobra.Command{
		Use:   "prefetch IMAGE",
		Short: "Make machines fetch an image, so that a later pull is local",
		Long: `Make machines fetch an image, so that a later pull is local.

The command creates a rollout. Its agents get the layers for their architecture through
the mesh and keep them within agent.mirror_quota. Docker, Podman and containerd find
them there when they pull the image: see redflag agent images enable. A tag is looked
up when each machine fetches the image, and again when it is pulled. Private images
cannot be prefetched.`,
		Example: `  redflag images prefetch debian:12 --to all --watch
  redflag images prefetch ghcr.io/example/shop:2.1 --to label:site=berlin --window "daily 01:00-05:00 Europe/Berlin"`,
		Args: cli.ExactArgs("IMAGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ref, err := name.ParseReference(args[0])
			if err != nil {
				return api.Errorf(api.CodeInvalid, "%.200q is not an image: %v", args[0], err).WithHint("write it as for docker pull, such as debian:12")
			}
			image := api.Registry(ref.Context().RegistryStr()) + "/" + ref.Context().RepositoryStr()
			return flags.Start(cmd, api.KindPrefetchImage, image, ref.Identifier())
		},
	}
	flags.Add(cmd)
	return cmd
}
