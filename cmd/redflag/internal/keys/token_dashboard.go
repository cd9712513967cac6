package keys

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/trust"
	"redflag/trust/pki"
	"redflag/trust/signing"
)

// Line is the command that enrols a machine, as the dashboard shows it.
type Line struct {
	Command string `json:"command"`
	// Architectures names those for which Command has a SHA-256, if any.
	Architectures string `json:"architectures,omitempty"`
	// Warnings say what Command takes from the node unchecked.
	Warnings []string `json:"warnings,omitempty"`
}

// LineFor returns the line of "redflag token create" for a token that the dashboard has created. It compares the
// token's root with that of the signing keys in dir, because a machine installs whatever that root allows.
func LineFor(cmd *cobra.Command, dir, token string, at api.EnrolContact) (Line, error) {
	parsed, err := pki.ParseRegistrationToken(token)
	if err != nil {
		return Line{}, api.Errorf(api.CodeInvalid, "%v", err)
	}
	var line Line
	repo, err := signing.Open(dir, signing.Options{})
	switch {
	case err != nil:
		line.Warnings = append(line.Warnings, "redflag dashboard cannot read your keys, so it has not checked that machines enrolled with this command will trust your signing keys; it relies on the node for that")
	case trust.RootHash(repo.First()) != parsed.RootHash:
		return Line{}, api.Errorf(api.CodeConflict, "no enrolment command is shown, because your signing keys are not the ones that the cluster trusts").
			WithHint("restart redflag dashboard with --keys DIR, where DIR has this cluster's signing keys; if the directory was already correct, do not trust the node: it may be compromised")
	}
	release, err := enrolment{}.pinned(cmd, at)
	if err != nil {
		line.Warnings = append(line.Warnings, fmt.Sprintf("a machine without the redflag package will download RedFlag from the node and run it unverified. Cause: %v", err))
	}
	lines, err := release.Paste(token, at)
	if err != nil {
		return Line{}, err
	}
	line.Command = lines.Curl
	line.Architectures = strings.Join(slices.Sorted(maps.Keys(release)), ", ")
	return line, nil
}
