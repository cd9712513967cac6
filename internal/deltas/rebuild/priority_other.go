//go:build !linux

package rebuild

import "os/exec"

// background runs f in a goroutine. Only Linux has priorities for single threads.
func background(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

func start(cmd *exec.Cmd) error { return cmd.Start() }
