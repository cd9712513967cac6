package notify

import (
	"cmp"
	"context"
	"os/exec"
	"slices"
	"strings"

	"redflag/api"
)

// sendmail is a sendmail-compatible program, followed by its options.
type sendmail []string

// NewMail returns a Mail that sends through a program, which may be followed by options. from may be empty.
func NewMail(program, from string, to []string) (*Mail, error) {
	via := sendmail(strings.Fields(cmp.Or(strings.TrimSpace(program), "sendmail")))
	m, err := newMail(via, from, to)
	if err != nil {
		return nil, err
	}
	if _, err := exec.LookPath(via[0]); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "cannot send mail: %v", err).
			WithHint("name your mail server with --smtp, or a sendmail program with --sendmail")
	}
	return m, nil
}

func (s sendmail) send(ctx context.Context, from string, to []string, message []byte) error {
	args := append(slices.Clone(s[1:]), "-i")
	if from != "" {
		args = append(args, "-f", from)
	}
	return run(exec.CommandContext(ctx, s[0], append(args, to...)...), message)
}
