package rebuild

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

// run compresses what fill writes with the coder's program.
func (c *coder) run(ctx context.Context, dst io.Writer, fill func(io.Writer) error) error {
	argv := strings.Fields(c.command)
	if c.sized {
		var input bytes.Buffer
		if err := fill(&bounded{ctx: ctx, w: &input, left: mostSized}); err != nil {
			return err
		}
		argv = append(argv, "--stream-size="+strconv.Itoa(input.Len()))
		fill = copyOf(&input)
	}
	if c.isKernel() { // it takes this much at once, faster than watchMemory would notice
		if err := canSpare(c.memory.of(0)); err != nil {
			return err
		}
	}
	return runProgram(ctx, argv, dst, fill)
}

// unpackWith unpacks src with a command, at low priority. It returns errDamaged if the program rejects src, and
// ErrProgram if it is missing or was killed.
func unpackWith(ctx context.Context, command string, dst *bounded, src io.Reader) error {
	err := <-background(func() error { return runProgram(ctx, strings.Fields(command), dst, copyOf(src)) })
	if dst.err != nil {
		return dst.err
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return errDamaged
	}
	return err
}

// newProgram returns a program that writes to dst.
func newProgram(ctx context.Context, argv []string, dst io.Writer) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = []string{} // XZ_OPT and the like would change the output
	cmd.Stdout = dst
	return cmd
}

// runOnFile passes a file through a program. A pipe would wake this process for every few kilobytes.
func runOnFile(ctx context.Context, argv []string, dst io.Writer, src *os.File) error {
	if _, err := src.Seek(0, io.SeekStart); err != nil {
		return err
	}
	cmd := newProgram(ctx, argv, dst)
	cmd.Stdin = src
	if err := start(cmd); err != nil {
		return fmt.Errorf("%w: %w", ErrProgram, err)
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrProgram, argv[0], err)
	}
	return nil
}

// runProgram passes what fill writes through a program.
func runProgram(ctx context.Context, argv []string, dst io.Writer, fill func(io.Writer) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := newProgram(ctx, argv, dst)
	in, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProgram, err)
	}
	if err := start(cmd); err != nil {
		return fmt.Errorf("%w: %w", ErrProgram, err)
	}
	input := &bounded{ctx: ctx, w: in, left: unlimited}
	if err := fill(input); err != nil && input.err == nil {
		cancel()
		_ = cmd.Wait()
		return err
	}
	if err := errors.Join(input.err, in.Close(), cmd.Wait()); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrProgram, argv[0], err)
	}
	return nil
}

// copyOf returns a function that writes all of src.
func copyOf(src io.Reader) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.Copy(w, src)
		return err
	}
}
