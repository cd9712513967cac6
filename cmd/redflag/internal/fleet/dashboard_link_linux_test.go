package fleet

import (
	"bufio"
	"context"
	"io"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"redflag/api"
	"redflag/cmd/redflag/internal/approvals"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/testing/terminaltest"
)

func TestEnterPrintsALinkAndLeavesThePINAlone(t *testing.T) {
	t.Parallel()
	terminal := terminaltest.New(t)
	printed, out := io.Pipe()
	d := &localDashboard{cmd: &cobra.Command{}, keyboard: terminal.Input}
	d.cmd.SetOut(out)
	d.client.Store(&api.Client{Bearer: "rfo.anna.TOKEN"})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() {
		d.printLinksOnEnter(ctx)
		_ = out.Close()
	}()

	var pin string
	askForPIN := func(context.Context, string) (_ []string, err error) {
		terminal.Type("123456\n")
		time.Sleep(3 * cli.KeyboardPause) // time for the other reader to take the line
		terminal.Type("too late\n")
		lines := bufio.NewReader(terminal.Input)
		if pin, err = lines.ReadString('\n'); err == nil && pin != "too late\n" {
			_, err = lines.ReadString('\n')
		}
		return nil, err
	}
	prepare := d.lendingKeyboard(func(context.Context, approvals.Request, func(string, int64, int64)) (*approvals.Proposal, error) {
		return &approvals.Proposal{Sign: askForPIN}, nil
	})
	proposal, err := prepare(ctx, approvals.Request{}, nil)
	require.NoError(t, err)
	_, err = proposal.Sign(ctx, "")
	require.NoError(t, err)
	require.Equal(t, "123456\n", pin)

	lines := bufio.NewScanner(printed)
	terminal.Type("\x04\n") // Ctrl-D does not end the reading
	require.True(t, lines.Scan())
	require.Regexp(t, `^open #code=\w{26}$`, lines.Text())
	require.True(t, lines.Scan())
	require.Contains(t, lines.Text(), "For a new link, press Enter.")

	terminal.HangUp()
	require.False(t, cli.PressedEnter(terminal.Input))
	stop()
	require.False(t, lines.Scan(), "one Enter prints one link")
}
