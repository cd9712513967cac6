package compact

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"iter"
)

// ErrFormat means that the data is not a patch or is damaged.
var ErrFormat = errors.New("not a patch, or a damaged one")

// Match says that the next Take bytes of the new version resemble those at From in the
// old one, and that the Insert bytes after them are new.
type Match struct{ From, Take, Insert int }

// Encode writes the patch for matches, which must cover the new version. Long stretches
// of work give no output, so it also makes empty writes: dst can stop it with an error.
func Encode(dst io.Writer, old, fresh []byte, matches iter.Seq[Match]) error {
	out := &frameWriter{dst: dst}
	base := io.NewSectionReader(bytes.NewReader(old), 0, int64(len(old)))
	e := &encoder{codec: newCodec(rangeCoder{out: out}, base, int64(len(fresh)))}
	e.source = fresh
	e.emit = func(content []byte) error { return e.progress(len(content)) }
	if err := e.codeHead(findPrograms(old), findPrograms(fresh)); err != nil {
		return err
	}
	for m := range matches {
		if err := e.add(m); err != nil {
			return err
		}
	}
	if err := e.flush(); err != nil {
		return err
	}
	e.stop()
	out.flush()
	return out.err
}

// encoder collects matches into sections.
type encoder struct {
	*codec
	worked int // bytes matched or coded since the last empty write
}

func (e *encoder) add(m Match) error {
	if err := e.progress(m.Take + m.Insert); err != nil {
		return err
	}
	for m.Take+m.Insert > 0 {
		take := min(m.Take, maxLength)
		insert := min(m.Insert, maxLength-take)
		e.section = append(e.section, step{int64(m.From), uint32(take), uint32(insert)})
		m = Match{m.From + take, m.Take - take, m.Insert - insert}
		if len(e.section) == maxSteps {
			if err := e.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (e *encoder) flush() error {
	if len(e.section) == 0 {
		return nil
	}
	e.bulk.plan(e.section)
	return e.codeSection()
}

func (e *encoder) progress(n int) error {
	e.worked += n
	if e.worked >= 1<<20 {
		e.worked = 0
		e.out.send(nil)
	}
	return e.err()
}

// Decode applies a patch to old, and writes the newLength bytes of the new version.
func Decode(dst io.Writer, old *io.SectionReader, newLength int64, patch io.Reader) error {
	in := &frameReader{src: patch}
	out := bufio.NewWriterSize(dst, 64<<10)
	c := newCodec(rangeCoder{in: in}, old, newLength)
	c.emit = func(content []byte) error {
		_, err := out.Write(content)
		return err
	}
	err := c.codeHead(nil, nil)
	for err == nil && c.at < newLength {
		err = c.codeSection()
	}
	if err != nil {
		return cmp.Or(in.err, err) // a bad frame is the cause of whatever follows
	}
	if err := in.end(); err != nil {
		return err
	}
	return out.Flush()
}
