//go:build linux

package netlab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"redflag/api"
)

const (
	ethernetHeader = 14
	maxFrame       = 2048
	// maxUnderWay is the number of frames that a wire holds in each direction.
	maxUnderWay = 1 << 14
)

// Quality is what a Wire does to packets, in each direction.
type Quality struct {
	// Rate counts IP packets. Those that would wait longer than Queue for it are dropped.
	Rate  api.Rate
	Queue time.Duration
	Delay time.Duration
	// Loss is the part of the packets that is lost at random, from 0 to 1.
	Loss float64
}

// Wire is a cable like a mobile or satellite link. Not every kernel has netem, so this process carries its packets.
type Wire struct {
	quality Quality
	down    atomic.Bool
	taps    []*os.File
}

// Impair replaces the host's cable by a Wire. Call it at most once.
func (h *Host) Impair(q Quality) (*Wire, error) {
	w := &Wire{quality: q}
	h.lab.wires = append(h.lab.wires, w)

	// port – side bridge – tap near – this process – tap far – switch
	near, far, side := h.port+"n", h.port+"f", h.port+"b"
	err := within(h.portNS, func() error { return errors.Join(w.addTap(near), w.addTap(far)) })
	if err != nil {
		return nil, err
	}
	for _, step := range [][]string{
		{"link", "add", side, "type", "bridge"},
		{"link", "set", far, "master", h.master, "up"},
		{"link", "set", near, "master", side, "up"},
		{"link", "set", h.port, "master", side},
		{"link", "set", side, "up"},
	} {
		if err := run("ip", append([]string{"-n", h.portNS}, step...)...); err != nil {
			return nil, err
		}
	}
	go w.carry(w.taps[0], w.taps[1])
	go w.carry(w.taps[1], w.taps[0])
	return w, nil
}

// Cut makes the wire drop all packets, or carry them again. Unlike with Host.Cut, neither end is told. Any goroutine may call it.
func (w *Wire) Cut(cut bool) { w.down.Store(cut) }

func (w *Wire) addTap(name string) error {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("%w, and /dev/net/tun for wires: %w", ErrUnavailable, err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return errors.Join(fmt.Errorf("add tap %s: %w", name, err), unix.Close(fd))
	}
	w.taps = append(w.taps, os.NewFile(uintptr(fd), name))
	return nil
}

// frame is on its way through a wire.
type frame struct {
	bytes   []byte
	arrives time.Time
}

// carry passes frames in one direction until the wire is closed.
func (w *Wire) carry(from, to *os.File) {
	underWay := make(chan frame, maxUnderWay)
	defer close(underWay)
	go w.deliver(underWay, to)

	var free time.Time // when the queue is empty
	buffer := make([]byte, maxFrame)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		if binary.BigEndian.Uint16(buffer[ethernetHeader-2:]) == unix.ETH_P_ARP { // real links of this kind need none
			_, _ = to.Write(buffer[:n])
			continue
		}
		now := time.Now()
		wait := max(0, free.Sub(now))
		if wait > w.quality.Queue || w.down.Load() {
			continue
		}
		seconds := float64(n-ethernetHeader) / w.quality.Rate.BytesPerSecond()
		free = now.Add(wait + time.Duration(seconds*float64(time.Second)))
		underWay <- frame{slices.Clone(buffer[:n]), free.Add(w.quality.Delay)}
	}
}

func (w *Wire) deliver(underWay <-chan frame, to *os.File) {
	for f := range underWay {
		time.Sleep(time.Until(f.arrives))
		if !w.down.Load() && rand.Float64() >= w.quality.Loss {
			_, _ = to.Write(f.bytes) // it fails only once the wire is closed
		}
	}
}

func (w *Wire) close() (err error) {
	for _, tap := range w.taps {
		err = errors.Join(err, tap.Close())
	}
	return err
}
