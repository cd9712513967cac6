package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"time"

	"redflag/internal/base/secreturl"
	"redflag/internal/base/text"
)

// Command is a shell command that runs once for each event. It gets the Notice as one line of JSON
// on its standard input, and the main fields in its environment. Exit code 0 accepts the event.
type Command string

// Name implements Destination. It uses a digest, because the command may contain a secret.
func (c Command) Name() string { return "command " + digest(string(c)) }

// Batch implements Destination.
func (Command) Batch() int { return 1 }

// Deliver implements Destination.
func (c Command) Deliver(ctx context.Context, notices []Notice) error {
	n := notices[0]
	input, err := json.Marshal(n)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", string(c))
	if runtime.GOOS == "windows" { // cmd.exe would execute the contents of the variables
		cmd = exec.CommandContext(ctx, "powershell", "-NoProfile", "-NonInteractive", "-Command", string(c))
	}
	cmd.Env = cmd.Environ()
	for name, value := range map[string]string{
		"ID": strconv.FormatUint(n.ID, 10), "KIND": string(n.Kind), "SEVERITY": string(n.Severity), "STATE": string(n.State),
		"SUMMARY": n.Summary, "ADVICE": n.Advice,
	} {
		cmd.Env = append(cmd.Env, fmt.Sprintf("REDFLAG_EVENT_%s=%.4000s", name, text.OneLine(value)))
	}
	return run(cmd, append(input, '\n'))
}

// run runs a program with input on stdin. The returned error includes the end of the program's output.
func run(cmd *exec.Cmd, input []byte) error {
	var output tail
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(input), &output, &output
	cmd.WaitDelay = time.Second // sendmail may leave a child behind that delivers the mail
	cancelWithChildren(cmd)
	if err := cmd.Run(); err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("%w, output %q", err, text.OneLine(secreturl.Redact(string(output))))
	}
	return nil
}

// maxOutput is how much of a program's output or a server's answer an error quotes, in bytes.
const maxOutput = 500

// tail keeps the last bytes that are written to it.
type tail []byte

func (t *tail) Write(b []byte) (int, error) {
	*t = append(*t, b...)
	*t = (*t)[max(0, len(*t)-maxOutput):]
	return len(b), nil
}
