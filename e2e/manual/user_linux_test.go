package manual

import (
	"bufio"
	"context"
	"io"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
)

// ordinaryUser runs commands as the user of testdata/login.sh.
type ordinaryUser struct{ root system }

func (u ordinaryUser) Command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return u.root.Command(ctx, "setpriv", slices.Concat([]string{"--reuid=reader", "--regid=reader", "--init-groups", name}, args)...)
}

// asUser opens a shell on m for an ordinary user, who has sudo there and on the hosts, and reaches those by SSH.
func (m *machine) asUser(hosts ...*machine) *machine {
	m.t.Helper()
	m.needs("ssh", "sshd")
	m.run("mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519")
	m.mayLogInAt(append(hosts, m)...)
	user := *m
	user.system = ordinaryUser{m.system}
	user.logIn()
	return &user
}

// mayLogInAt gives the ordinary user of m an account on the hosts.
func (m *machine) mayLogInAt(hosts ...*machine) {
	m.t.Helper()
	key := m.run("cat ~/.ssh/id_ed25519.pub")
	for _, host := range hosts {
		host.fetch(".", "testdata/login.sh")
		host.run("sh login.sh '" + key + "'")
	}
}

// answer is what a reader types at a prompt, before Enter.
type answer struct {
	prompt, text string
	hidden       bool // the terminal must not show it
}

func secret(prompt, text string) answer { return answer{prompt: prompt, text: text, hidden: true} }

// inTerminal types a command that has to succeed in a new terminal, answers its questions, and returns the screen.
func (m *machine) inTerminal(command string, answers ...answer) string {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), m.patience)
	defer cancel()
	terminal := m.Command(ctx, "env", "-i", "-C", home, "HOME="+home, "LANG=C.UTF-8", "PATH=/usr/local/bin:/usr/bin:/bin", "TERM=xterm",
		"script", "--quiet", "--return", "--command", "tty >.terminal; stty cols 120 rows 50; "+command, "/dev/null")
	keyboard, err := terminal.StdinPipe()
	require.NoError(m.t, err)
	pipe, err := terminal.StdoutPipe()
	require.NoError(m.t, err)
	require.NoError(m.t, terminal.Start())
	context.AfterFunc(ctx, func() { _ = pipe.Close() }) // the command's children keep it open

	var screen strings.Builder
	start := time.Now()
	defer func() { m.t.Logf("%s$ %s   (%.1f s)\n%s", m.name, command, time.Since(start).Seconds(), &screen) }()
	output := bufio.NewReader(pipe)
	for _, a := range answers {
		for !strings.HasSuffix(screen.String(), a.prompt) {
			_, err = io.CopyN(&screen, output, 1)
			require.NoError(m.t, err, "there is no question %q", a.prompt)
		}
		if a.hidden { // a program turns the echo off just after it has printed its prompt
			m.await(`stty --file "$(cat ~/.terminal)"`, `-echo\b`)
		}
		_, err = io.WriteString(keyboard, a.text+"\r")
		require.NoError(m.t, err)
	}
	_, err = io.Copy(&screen, output)
	require.NoError(m.t, err)
	require.NoError(m.t, terminal.Wait())
	m.remember(command, screen.String())
	return strings.ReplaceAll(screen.String(), "\r", "")
}
