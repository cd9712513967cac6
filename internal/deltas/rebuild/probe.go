package rebuild

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
)

// ErrOtherBytes means that a program of this machine would not give the result of a delta.
var ErrOtherBytes = errors.New("the compression cannot be reproduced")

// ErrUnproven is an ErrOtherBytes that is not certain: the maker of the delta has another zstd than this machine, and no
// sample. The machine's zstd may still be that of the package's builder.
var ErrUnproven = fmt.Errorf("%w: it is not known whether the zstd of this machine suits the package", ErrOtherBytes)

// Probe lets a machine find out whether its program suits a delta, before it fetches the delta.
type Probe struct {
	Coder int `json:"coder"`
	// Sum is the fingerprint of a program that has reproduced the result.
	Sum string `json:"sum,omitempty"`
	// Sample is a short part of the result, or the beginning of one, if the maker of the delta has no such program.
	Sample []byte `json:"sample,omitempty"`
	// Wrong is the fingerprint of a program that has not reproduced the result. It is set if a sample would be too large.
	Wrong string `json:"wrong,omitempty"`
}

// OnlyForSome reports whether the delta with these probes is one of Options.AllLevels or Options.Trials. An agent
// may lack the memory or the proof of its zstd.
func OnlyForSome(probes []Probe) bool {
	return slices.ContainsFunc(probes, func(p Probe) bool {
		isTrial := p.Sum == "" && p.Sample == nil
		return isTrial || p.Coder >= firstLevel
	})
}

// probing is held while a probe runs, so that many downloads do not start as many programs.
var probing sync.Mutex

// Check returns ErrOtherBytes if a program of this machine fails its probe, ErrProgram if it does not run, and
// ErrMemory if the machine has too little memory to try. It returns ErrUnproven only if all other probes have passed.
func Check(ctx context.Context, probes []Probe) error {
	if len(probes) > len(coders) {
		return errors.New("the delta has too many probes")
	}
	var unproven error
	for _, p := range probes {
		if err := p.check(ctx); errors.Is(err, ErrUnproven) {
			unproven = err
		} else if err != nil {
			return err
		}
	}
	return unproven
}

func (p *Probe) check(ctx context.Context) (err error) {
	if p.Coder < 0 || p.Coder >= len(coders) || coders[p.Coder].command == "" || len(p.Sample) > max(mostSample, kernelSample) {
		return errors.New("the delta has a probe that is not valid")
	}
	probing.Lock()
	defer probing.Unlock()
	ctx, cancel := watchProgress(ctx, new(progress)) // a probe is so short that it counts as one step
	defer cancel()
	ctx, stop := watchMemory(ctx)
	defer stop()
	c, sum := &coders[p.Coder], p.Sum
	if p.Sample != nil {
		err = <-background(func() error { return c.reproduces(ctx, section(p.Sample)) })
	} else {
		sum, err = fingerprint(ctx, c)
	}
	if err == nil && c.blocks != nil {
		err = <-background(func() error { return c.blocks.checkProgram(ctx) })
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && sum != p.Sum && sum != p.Wrong && c.isZstdStream():
		return ErrUnproven
	case errors.Is(err, errDiffers), err == nil && sum != p.Sum:
		return fmt.Errorf("%w: the %s of this machine writes other bytes", ErrOtherBytes, c.program())
	}
	return err
}

// isZstdStream reports whether the coder is zstd as packages use it for their archives.
func (c *coder) isZstdStream() bool { return c.program() == "zstd" && !c.sized && !c.isKernel() }

// fingerprint returns a short hash of what the coder's program makes of probeText.
func fingerprint(ctx context.Context, c *coder) (string, error) {
	sum := sha256.New()
	err := <-background(func() error {
		return c.run(ctx, sum, func(w io.Writer) error { _, err := w.Write(probeText()); return err })
	})
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(sum.Sum(nil)[:8]), nil
}

// probeText returns more than a block of zstd, with matches of all lengths and distances, so that an encoder has many
// choices. Nodes and agents of all versions must agree on it.
func probeText() []byte {
	const size = 144 << 10
	random := rand.NewPCG(1, 1)
	below := func(n int) int { return int(random.Uint64() % uint64(n)) }
	text := make([]byte, 1, size+1<<9)
	for len(text) < size {
		for range below(8) {
			text = append(text, byte(below(1<<below(9))))
		}
		from := len(text) - 1 - below(min(len(text), 1<<below(18)))
		for i := range below(2 << below(8)) {
			text = append(text, text[from+i])
		}
	}
	return text
}
