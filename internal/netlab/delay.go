//go:build linux

package netlab

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// wire holds the packets of one cable back. Not every kernel has netem, so two
// programs of Virtual Distributed Ethernet do it.
type wire struct {
	dir   string
	parts []*exec.Cmd
}

// Delay makes every packet of the host's cable take longer by d, in both
// directions. The round trip between two such hosts grows by 4 × d. It needs the
// commands vde_switch and wirefilter.
func (h *Host) Delay(d time.Duration) (err error) {
	for _, tool := range []string{"vde_switch", "wirefilter"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("delay packets: %w; install Debian's packages vde-switch and vde-wirefilter", err)
		}
	}
	w := &wire{}
	if w.dir, err = os.MkdirTemp("", "netlab-*"); err != nil {
		return err
	}
	h.lab.wires = append(h.lab.wires, w)

	// port – near bridge – tap near – vde_switch – wirefilter – tap far – switch
	near, far, side := h.port+"n", h.port+"f", h.port+"b"
	for _, step := range [][]string{
		{"link", "add", side, "type", "bridge"},
		{"tuntap", "add", near, "mode", "tap"},
		{"tuntap", "add", far, "mode", "tap"},
		{"link", "set", far, "master", h.master, "up"},
		{"link", "set", near, "master", side, "up"},
		{"link", "set", h.port, "master", side},
		{"link", "set", side, "up"},
	} {
		if err := run("ip", append([]string{"-n", h.portNS}, step...)...); err != nil {
			return err
		}
	}
	plug := filepath.Join(w.dir, "plug")
	if err := w.start(h.portNS, "vde_switch", "--hub", "--tap", near, "--sock", plug); err != nil {
		return err
	}
	for range 100 { // it needs a moment to make the socket
		if _, err = os.Stat(filepath.Join(plug, "ctl")); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("vde_switch did not start: %w", err)
	}
	milliseconds := strconv.FormatFloat(float64(d)/float64(time.Millisecond), 'f', -1, 64)
	return w.start(h.portNS, "wirefilter", "-v", plug+":tap://"+far, "-d", milliseconds)
}

// start starts a program in a namespace.
func (w *wire) start(ns, name string, args ...string) error {
	cmd := exec.Command("ip", append([]string{"netns", "exec", ns, name}, args...)...) //nolint:noctx // close ends it
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if _, err := cmd.StdinPipe(); err != nil { // wirefilter ends with its standard input
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	w.parts = append(w.parts, cmd)
	return nil
}

func (w *wire) close() error {
	for _, cmd := range w.parts {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // killed
	}
	return os.RemoveAll(w.dir)
}
