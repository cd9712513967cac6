package publish

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"

	"redflag/api"
	"redflag/payload/pack"
	"redflag/trust"
)

const (
	// worthPacking and worthADelta are the smallest files to compress and to make deltas
	// for, in bytes.
	worthPacking = 16 << 10
	worthADelta  = 64 << 10
	// packedMost and deltaMost are the largest useful sizes of a compressed payload and of
	// a delta, in percent of the download that they replace: both cost the agents work.
	packedMost = 95
	deltaMost  = 80
)

// part is a file to upload and the target that names it.
type part struct {
	path   string
	target trust.Target
	// compact is the path of a delta's file in the compact format, or "".
	compact string
}

func targetsOf(parts []part) []trust.Target {
	var ts []trust.Target
	for _, x := range parts {
		ts = append(ts, x.target)
	}
	return ts
}

// parts creates all files to publish: first the payload, compressed if that is smaller,
// and then its deltas. work is a directory for temporary files.
func (p *Publisher) parts(ctx context.Context, work, path, name, version string, how *api.Install) ([]part, error) {
	plain, err := p.describe(path, name, version)
	if err != nil {
		return nil, err
	}
	plain.Custom.Install, plain.Custom.For = how, p.For
	plain.Custom.ApprovedFor, err = p.approvedFor(ctx)
	if err != nil {
		return nil, err
	}
	if plain.Custom.FileName = filepath.Base(path); !api.ValidFileName(plain.Custom.FileName) {
		plain.Custom.FileName = name
	}
	whole := part{path: path, target: plain}
	if p.Level > 0 && plain.Length >= worthPacking {
		if whole, err = p.packed(whole, filepath.Join(work, "packed")); err != nil {
			return nil, err
		}
	}
	deltas, err := p.deltas(ctx, work, path, plain, whole.target.Length)
	return append([]part{whole}, deltas...), err
}

// packed returns the part compressed, or unchanged if compression saves too little.
func (p *Publisher) packed(plain part, to string) (part, error) {
	f, length, err := open(plain.path)
	if err != nil {
		return part{}, err
	}
	defer f.Close()
	whole := func() io.Reader { return p.watch(StepPack, io.NewSectionReader(f, 0, length), length) }
	// Many large files are compressed already. Find that out without writing a second file of their size.
	shrinks, err := p.mayShrink(whole(), length)
	if err != nil || !shrinks {
		return plain, err
	}
	if err := p.make(to, func(w io.Writer) error { return pack.Pack(w, whole(), p.Level) }); err != nil {
		return part{}, err
	}
	return p.shorter(plain, to, plain.target.Length, packedMost, &api.Coding{
		Method: api.CodingZstd, Length: plain.target.Length, SHA256: plain.target.SHA256,
	})
}

// mayShrink reports false if compression saves too little of the length bytes of r. It stops as soon as it has saved enough.
func (p *Publisher) mayShrink(r io.Reader, length int64) (bool, error) {
	var packed byteCount
	z, err := pack.NewWriter(&packed, p.Level)
	if err != nil {
		return false, err
	}
	defer z.Close()
	const step = 1 << 20
	enough := length * (100 - packedMost) / 100
	for read := int64(0); read < length; read += step {
		if _, err := io.CopyN(onlyWriter{z}, r, min(step, length-read)); err != nil {
			return false, fmt.Errorf("read the payload: %w", err)
		}
		if read-packed.Load() > enough { // the last step may not be compressed yet
			return true, nil
		}
	}
	err = z.Close()
	return length-packed.Load() >= enough, err
}

// onlyWriter hides the compressor's ReadFrom, which would end a block with each call.
type onlyWriter struct{ io.Writer }

// byteCount is a writer that only counts.
type byteCount struct{ atomic.Int64 }

// Write implements io.Writer.
func (c *byteCount) Write(b []byte) (int, error) {
	c.Add(int64(len(b)))
	return len(b), nil
}

// shorter returns a part for the file at path, or plain if that file is larger than most
// percent of length.
func (p *Publisher) shorter(plain part, path string, length, most int64, how *api.Coding) (part, error) {
	st, err := os.Stat(path)
	if err != nil {
		return part{}, err
	}
	if st.Size()*100 > length*most {
		return plain, os.Remove(path)
	}
	t, err := p.describe(path, plain.target.Custom.Name, plain.target.Custom.Version)
	if err != nil {
		return part{}, err
	}
	t.Custom.FileName, t.Custom.Install, t.Custom.For = plain.target.Custom.FileName, plain.target.Custom.Install, plain.target.Custom.For
	t.Custom.ApprovedFor = plain.target.Custom.ApprovedFor
	t.Custom.Coding = how
	if how.From != nil { // the target of the version itself says how to install it
		t.Path, t.Custom.Install = api.DeltaPath(t.Custom.Name, t.Custom.Version, how.From.SHA256), nil
	}
	return part{path: path, target: t}, nil
}

// make creates a file and fills it.
func (p *Publisher) make(path string, fill func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("make a file to publish: %w", err)
	}
	defer f.Close()
	if err := fill(f); err != nil {
		return err
	}
	return f.Close()
}
