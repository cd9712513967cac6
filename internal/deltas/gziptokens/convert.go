package gziptokens

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
)

// ErrFormat means that the input is damaged, or of another kind, or a gzip file that would not convert back.
var ErrFormat = errors.New("cannot convert between gzip and its token form")

// Encode writes the token form of the gzip file src. It checks the structure of the file, but not its checksums.
// Like Decode it needs less than a megabyte of memory.
func Encode(dst io.Writer, src io.Reader) error { return convert(dst, src, true, (*converter).gzip) }

// Decode writes the gzip file whose token form is src.
func Decode(dst io.Writer, src io.Reader) error { return convert(dst, src, false, (*converter).gzip) }

// converter copies what both forms have in common.
type converter struct {
	r        bitReader
	w        bitWriter
	encoding bool

	literals, distances code // of the current block
	table               code // with which a block describes these two
	fixed               bool // they are the fixed codes
}

const (
	memberMagic = 0x08_8B_1F // of gzip with deflate, in the order of a bitReader

	flagHeaderCRC = 1 << 1
	flagExtra     = 1 << 2
	flagName      = 1 << 3
	flagComment   = 1 << 4

	blockStored  = 0
	blockFixed   = 1
	blockDynamic = 2
)

func convert(dst io.Writer, src io.Reader, encoding bool, file func(*converter)) error {
	c := &converter{r: bitReader{src: src, buffer: make([]byte, bufferSize)}, w: bitWriter{dst: dst}, encoding: encoding}
	file(c)
	c.w.flush()
	return cmp.Or(c.w.err, c.r.err)
}

func (c *converter) gzip() {
	if c.r.peek(24) != memberMagic {
		c.r.refuse("it does not begin as a gzip file")
	}
	for c.ok() && c.r.peek(24) == memberMagic {
		c.member()
	}
	for c.ok() && c.r.has(8) { // such as the zeros with which tar fills its last record
		c.pass(8)
	}
}

func (c *converter) ok() bool { return c.r.err == nil && c.w.err == nil }

// pass copies n bits, and returns them.
func (c *converter) pass(n int) int {
	v := c.r.take(n)
	c.w.put(v, n)
	return v
}

func (c *converter) passBytes(n int) {
	for ; n > 0 && c.ok(); n-- {
		c.pass(8)
	}
}

func (c *converter) member() {
	c.passBytes(3)
	flags := c.pass(8)
	c.passBytes(6)
	if flags&flagExtra != 0 {
		c.passBytes(c.pass(16))
	}
	for _, text := range []int{flagName, flagComment} {
		for more := flags&text != 0; more; {
			more = c.pass(8) != 0 && c.ok()
		}
	}
	if flags&flagHeaderCRC != 0 {
		c.passBytes(2)
	}
	c.deflate()
	c.passBytes(8) // checksum and length
}

func (c *converter) deflate() {
	for last := false; !last && c.ok(); {
		last = c.pass(1) == 1
		c.block()
	}
	c.padding()
}

func (c *converter) block() {
	switch c.pass(2) {
	case blockStored:
		c.endHeader()
		c.padding()
		length := c.pass(16)
		c.pass(16)
		c.passBytes(length)
		return
	case blockFixed:
		c.fixedCodes()
	case blockDynamic:
		c.dynamicCodes()
	default:
		c.r.refuse("it has a block of an unknown type")
	}
	if c.endHeader(); c.encoding {
		c.encodeSymbols()
	} else {
		c.decodeTokens()
	}
}

// endHeader moves the token form on to a whole byte.
func (c *converter) endHeader() {
	if c.encoding {
		c.w.put(0, c.w.padding())
	} else {
		c.r.take(c.r.padding())
	}
}

// padding moves the gzip file on to a whole byte.
func (c *converter) padding() {
	if c.encoding {
		c.w.put(c.r.take(c.r.padding()), 8)
		return
	}
	n := c.w.padding()
	c.w.put(c.r.take(8)&(1<<n-1), n)
}

// fixedCodes sets the codes of RFC 1951, 3.2.6.
func (c *converter) fixedCodes() {
	if c.fixed {
		return
	}
	repeat := func(length uint8, n int) []uint8 { return bytes.Repeat([]uint8{length}, n) }
	c.literals.set(slices.Concat(repeat(8, 144), repeat(9, 112), repeat(7, 24), repeat(8, 8)))
	c.distances.set(repeat(5, distanceSymbols))
	c.fixed = true
}

var tableOrder = []int{16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15}

// dynamicCodes copies the table of codes of a block (RFC 1951, 3.2.7), and sets the codes.
func (c *converter) dynamicCodes() {
	c.fixed = false
	literals := c.pass(5) + 257
	all := literals + c.pass(5) + 1
	table := make([]uint8, len(tableOrder))
	for _, symbol := range tableOrder[:c.pass(4)+4] {
		table[symbol] = uint8(c.pass(3))
	}
	valid := c.table.set(table)
	lengths := make([]uint8, 0, all)
	for valid && len(lengths) < all && c.ok() {
		symbol := c.table.read(&c.r)
		c.table.write(&c.w, symbol)
		length, times := uint8(0), 1
		switch {
		case symbol < 16:
			length = uint8(symbol)
		case symbol == 17:
			times = 3 + c.pass(3)
		case symbol == 18:
			times = 11 + c.pass(7)
		case len(lengths) > 0:
			length, times = lengths[len(lengths)-1], 3+c.pass(2)
		default:
			valid = false
		}
		for range times {
			lengths = append(lengths, length)
		}
	}
	if !valid || len(lengths) != all || !c.literals.set(lengths[:literals]) || !c.distances.set(lengths[literals:]) {
		c.r.refuse("it has a table of codes that is not valid")
	}
}
