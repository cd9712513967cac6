package artifacts

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/publish"
)

// awaitNodes waits until the nodes have the file of a published version. If none has it, the node that received it
// is lost, and awaitNodes calls send to publish it once more.
func awaitNodes(cmd *cobra.Command, client *api.Client, a api.Artifact, send func() (api.Artifact, error)) (api.Artifact, error) {
	lost, err := awaitCopies(cmd, client, a)
	if err != nil || !lost {
		return a, err
	}
	cli.Warn(cmd, "no node that answers has the file, so it is uploaded again", "check the nodes afterwards: redflag health")
	a, err = send()
	if err != nil {
		return a, fmt.Errorf("the version is published, but no node that answers has its file: %w", err)
	}
	lost, err = awaitCopies(cmd, client, a)
	if err != nil || !lost {
		return a, err
	}
	return a, api.Errorf(api.CodeUnavailable, "the version is published, but no node that answers has its file").
		WithHint("check the nodes with redflag health, and repeat this command")
}

// awaitCopies waits for the nodes, and reports whether none of them has the file. Otherwise it names those that lack it.
func awaitCopies(cmd *cobra.Command, client *api.Client, a api.Artifact) (lost bool, err error) {
	bar := cli.NewBar(cmd.ErrOrStderr())
	var copies int64
	missing, err := publish.WaitSeeded(cmd.Context(), client, a, func(done, total int64) {
		copies = done
		bar.Count("nodes", done, total)
	})
	bar.Done()
	if len(missing) == 0 || copies == 0 {
		return len(missing) > 0, err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "the version is published, but these nodes do not have its file yet, or do not answer: %s\n"+
		"  next: check them with redflag health; they fetch the file from the other nodes by themselves\n", strings.Join(missing, ", "))
	return false, err
}
