package patches

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/cmd/redflag/internal/keys"
	"redflag/trust"
	"redflag/trust/signing"
)

// pageFlags are the flags of "patches approve" that the page may set. None of them names a file or
// a server, or skips a check.
var pageFlags = []string{"to", "from", "security", "cve", "older-than", "only", "except", "reboot", "reboot-for-services", "check", "allow-remove", "keep-unused", "confirmed-only", "release", "no-rollback"}

// pageApprover approves patch sets for the dashboard with the steps of "patches approve", so that
// both run the same checks and show the same messages.
type pageApprover struct {
	client     func() *api.Client
	keys, role string
	keyrings   []string
	terminal   io.Writer
}

// Approver returns the function with which the dashboard prepares an approval. keys is the directory
// of the signing keys. client is called for each step, because a sign-in may lie between preview and signature.
func Approver(client func() *api.Client, keys, role string, keyrings []string, terminal io.Writer) approvals.Prepare {
	return pageApprover{client, keys, role, keyrings, terminal}.prepare
}

func (p pageApprover) prepare(ctx context.Context, req approvals.Request, progress func(string, int64, int64)) (*approvals.Proposal, error) {
	if len(req.Fix) > 0 {
		return p.prepareFix(ctx, req, progress)
	}
	a := &approval{}
	cmd := a.command()
	a.keys, a.role, a.keyrings = p.keys, p.role, p.keyrings
	for name, values := range req.Flags {
		for _, v := range values {
			if !slices.Contains(pageFlags, name) || cmd.Flags().Set(name, v) != nil {
				return nil, api.Errorf(api.CodeInvalid, "nothing was approved, because the dashboard's form has an invalid value: --%.40s %.80q", name, v).
					WithHint("correct that field of the form, or approve in a terminal with redflag patches approve")
			}
		}
	}
	if err := p.check(ctx, req.Version); err != nil {
		return nil, err
	}
	how, err := a.install()
	if err != nil {
		return nil, err
	}
	of, err := a.toApproval(p.client(), cli.NewBar(io.Discard))
	if err != nil {
		return nil, err
	}
	of.Progress = progress
	shown, err := a.preview(api.WithCorrelation(ctx, ""), of)
	if err != nil {
		return nil, err
	}
	var notes strings.Builder
	cmd.SetErr(&notes)
	warnUnsure(cmd, of.Unsure)
	shown.printNotes(cmd)
	sign := func(ctx context.Context, passphrase string) (warnings []string, err error) {
		publisher, err := a.publisher(p.client(), signing.Options{Passphrase: func() (string, error) { return passphrase, nil }})
		if err != nil {
			return nil, err
		}
		publisher.Warn = func(message, next string) { warnings = append(warnings, strings.TrimSuffix(message+": "+next, ": ")) }
		publisher.ApprovedFor = &of.Machines
		_, err = publisher.PatchSet(api.WithCorrelation(ctx, ""), &shown.Set, req.Version, how)
		return warnings, err
	}
	return &approvals.Proposal{Packages: shown.Set.Packages, Pending: shown.Pending, Estimate: shown.Estimate, Notes: notes.String(), Sign: sign}, nil
}

// check finds problems that would prevent signing, before machines spend minutes on a rehearsal.
func (p pageApprover) check(ctx context.Context, version string) error {
	if trust.CheckVersion(version) != nil {
		return api.Errorf(api.CodeInvalid, badSetName, version).WithHint(setNameHint)
	}
	return p.checkSigner(ctx)
}

func (p pageApprover) checkSigner(ctx context.Context) error {
	err := keys.CheckSigner(ctx, p.client(), p.keys, p.role)
	if missing, ok := errors.AsType[*keys.MissingError](err); ok {
		return api.Errorf(api.CodeInvalid, "%s", missing.Message).WithHint("%s; then start redflag dashboard again", missing.Hint)
	}
	return err
}
