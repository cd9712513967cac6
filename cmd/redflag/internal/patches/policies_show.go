package patches

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/cmd/redflag/internal/rollouts"
	"redflag/policy"
	"redflag/trust/signing"
)

func newPoliciesShow() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the text of a policy, and verify that its timer has signed it",
		Long: `Show the text of a policy, and verify that its timer has signed it.

The signature is checked against the metadata in --keys, so a node cannot change the text. That
needs no passphrase. A node can show an older text, so mind the date: a timer signs every day.

Without that directory, the text is shown as unverified. If the signature is wrong or its key is
revoked, the text is shown with an error, and the exit code is 1.`,
		Example: "  redflag policies show monthly",
		Args:    cli.ExactArgs("NAME"),
		RunE:    cli.Connected(showPolicy),
	}
	cmd.Flags().String("keys", keys.DefaultDir(), "directory of the signing keys, whose metadata verifies the text")
	return cmd
}

// shownPolicy is what policies show prints.
type shownPolicy struct {
	api.PolicyStatus

	// Text is the content of Signed. Verified says that this computer has checked it, and Doubt why not.
	Text     *policy.Text `json:"text,omitempty"`
	Verified bool         `json:"verified"`
	Doubt    string       `json:"doubt,omitempty"`

	signers []string // the IDs of the keys that have signed a verified text
}

// verify fills in the text, and returns why it cannot be trusted. repo is nil if this computer has no metadata.
func (p *shownPolicy) verify(repo *signing.Repository) error {
	text, err := policy.Unverified(p.Signed)
	if err == nil {
		p.Text = &text
		err = errNoMetadata
		if repo != nil {
			_, p.signers, err = policy.Verify(p.Signed, p.Name, repo)
		}
	}
	p.Verified = err == nil
	if err != nil {
		p.Doubt = err.Error()
	}
	return err
}

var errNoMetadata = errors.New("this computer has no metadata of the signing keys")

// fetchPolicy returns a policy with its unverified signed text.
func fetchPolicy(ctx context.Context, client *api.Client, name string) (*shownPolicy, error) {
	var p shownPolicy
	err := client.Do(ctx, http.MethodGet, policyPath(name), nil, &p.PolicyStatus)
	p.Name = name // not the node's word
	return &p, err
}

func showPolicy(cmd *cobra.Command, client *api.Client, args []string) error {
	p, err := fetchPolicy(cmd.Context(), client, args[0])
	if err != nil {
		return err
	}
	var repo *signing.Repository
	k, err := keys.Ceremony(cmd)
	if err == nil {
		repo = k.Repo
	} else if !errors.Is(err, signing.ErrNoKeys) {
		return err
	}
	doubt := p.verify(repo)
	if err := cli.Print(cmd, p, func(p *shownPolicy) error { return p.print(cmd.OutOrStdout()) }); err != nil {
		return err
	}
	switch {
	case doubt == nil:
	case errors.Is(doubt, policy.ErrNoText):
		cli.Warn(cmd, "the cluster cannot show this policy: "+p.Doubt, "read its file on the timer's computer: "+p.File)
	case errors.Is(doubt, errNoMetadata):
		cli.Warn(cmd, "the text is only the node's word, because "+p.Doubt, "to verify it, pass --keys with a directory that has root.json, 1.root.json and targets.json from a key holder")
	default:
		return fmt.Errorf("do not trust this text: %s\n  next: compare it with the file on the timer's computer", cli.Plain(p.Doubt))
	}
	return nil
}

func (p *shownPolicy) print(out io.Writer) error {
	if err := rollouts.PrintPolicies(out, []api.PolicyStatus{p.PolicyStatus}, time.Now()); err != nil {
		return err
	}
	fmt.Fprintf(out, "\nTimer: %s\nFile:  %s\n", cli.Plain(p.Timer().String()), cli.Plain(p.File))
	if p.Text == nil {
		return nil
	}
	verdict := "NOT VERIFIED"
	if p.Verified {
		verdict = "verified, " + signedWords(p.Text)
	}
	fmt.Fprintf(out, "Text:  %s\n", verdict)
	printPolicyText(out, p.Text.Text)
	for _, note := range notesOn(p.Text) {
		fmt.Fprintln(out, note)
	}
	return nil
}

func signedWords(t *policy.Text) string {
	return "signed by the timer's key on " + cli.LocalTime(t.SignedAt)
}

// oldText is the age from which a signature is worth a note. A timer that is on signs every day.
const oldText = 2 * cli.Day

// notesOn says why a text may differ from the timer's file.
func notesOn(t *policy.Text) (notes []string) {
	if age := time.Since(t.SignedAt); age > oldText {
		notes = append(notes, "This text is "+cli.Counted(int(age/cli.Day), "day")+" old. If the timer has run since, the node may be showing an outdated one.")
	}
	if t.Redacted {
		notes = append(notes, "The timer has left out what looked like a secret: the login and the query of an address, or a password in a comment.")
	}
	return notes
}

func printPolicyText(out io.Writer, text string) {
	text = strings.ReplaceAll(strings.TrimSpace(text), "\r\n", "\n")
	cli.PrintIndented(out, strings.Split(text, "\n"))
}
