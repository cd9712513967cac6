package artifacts

import (
	"bytes"
	"net/url"
	"strings"

	"github.com/anacrolix/torrent/metainfo"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/p2p/workaround"
)

func newArtifactTorrentCommand() *cobra.Command {
	var out, tracker string
	cmd := &cobra.Command{
		Use:   "torrent ARTIFACT[@VERSION]",
		Short: "Write a .torrent file for standard BitTorrent clients",
		Long: `Write a .torrent file for standard BitTorrent clients.

The torrent is private, and names the downloaded file ARTIFACT-VERSION. Without
--tracker it contains the tracker of the node that answers. That node must run in
plain mode: with --plain-listen, and with the setting swarm.plain on. Without a
version, the most recently published one is used.

Clients download the payload as it is published: compressed with zstd if redflag
publish compressed it. They verify pieces against the file, but no signature.`,
		Example: `  redflag artifacts torrent app@1.4.0
  redflag artifacts torrent app --out app.torrent --tracker http://tracker.example.org/announce`,
		Args: cli.ExactArgs("ARTIFACT[@VERSION]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := publishedAs(cmd, args[0])
			if err != nil {
				return err
			}
			client, err := cli.Connect(cmd)
			if err != nil {
				return err
			}
			path := "/v1/artifacts/" + url.PathEscape(a.Name) + "/" + url.PathEscape(a.Version) + "/torrent"
			if tracker != "" {
				path += "?" + url.Values{"tracker": {tracker}}.Encode()
			}
			b, err := client.Raw(cmd.Context(), path, api.MaxBody)
			if err != nil {
				return err
			}
			infoHash, valid := infoHashOf(b)
			if !valid {
				return api.Errorf(api.CodeInternal, "nothing was written, because the node's answer is not a valid .torrent file").WithHint("try another node with --server")
			}
			if out == "-" {
				_, err = cli.Raw(cmd.OutOrStdout()).Write(b)
				return err
			}
			if out == "" {
				out = a.Name + "-" + a.Version + ".torrent"
			}
			if err := cli.MayReplace(out, "a torrent", "d"); err != nil {
				return err
			}
			if err := durable.WriteFile(out, b, 0o644); err != nil {
				return api.Errorf(api.CodeInvalid, "cannot write the torrent: %v", err).WithHint("choose another file with --out")
			}
			if cli.WantsJSON(cmd) {
				return cli.PrintJSON(cmd.OutOrStdout(), struct {
					File     string `json:"file"`
					InfoHash string `json:"info_hash"`
				}{out, infoHash})
			}
			return cli.Printf(cmd, "wrote %s: %s %s, %s, info hash %s\n", out, a.Name, a.Version, api.Bytes(a.Length), infoHash)
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "file to write, - for standard output (default: ARTIFACT-VERSION.torrent)")
	cmd.Flags().StringVar(&tracker, "tracker", "", "tracker URL to write into the .torrent file (default: the tracker of the node that answers)")
	return cmd
}

// publishedAs finds ARTIFACT@VERSION, or the version of ARTIFACT that was published
// last.
func publishedAs(cmd *cobra.Command, arg string) (api.Artifact, error) {
	name, version, exact := strings.Cut(arg, "@")
	if exact {
		return findArtifact(cmd, name, version)
	}
	all, err := All(cmd)
	if err != nil {
		return api.Artifact{}, err
	}
	var last api.Artifact
	for _, a := range all {
		if a.Name == name && !a.PublishedAt.Before(last.PublishedAt) {
			last = a
		}
	}
	if last.Name == "" {
		return last, api.Errorf(api.CodeNotFound, "%s is not published", name).WithHint("redflag artifacts lists the published versions")
	}
	return last, nil
}

// infoHashOf reads a .torrent file that a node has sent.
func infoHashOf(file []byte) (hash string, valid bool) {
	if !workaround.SafeToDecode(file) {
		return "", false
	}
	torrent, err := metainfo.Load(bytes.NewReader(file))
	if err != nil || len(torrent.InfoBytes) == 0 {
		return "", false
	}
	return torrent.HashInfoBytes().HexString(), true
}
