package gziptokens

import "io"

// EncodeZip writes the token form of the zip file src. See Encode.
func EncodeZip(dst io.Writer, src io.Reader) error { return convert(dst, src, true, (*converter).zip) }

// DecodeZip writes the zip file whose token form is src.
func DecodeZip(dst io.Writer, src io.Reader) error { return convert(dst, src, false, (*converter).zip) }

const (
	entryMagic = 0x04_03_4B_50 // of the header before an entry, in the order of a bitReader

	flagEncrypted = 1 << 0
	flagSizeLater = 1 << 3
	methodDeflate = 8
)

// zip looks for headers instead of reading the directory at the end. So it needs one pass, and also finds the entries
// of zip files that are stored within this one, such as the libraries of a Java program.
func (c *converter) zip() {
	for c.ok() && c.r.has(8) {
		if c.r.peek(32) == entryMagic {
			c.entry()
		} else {
			c.pass(8)
		}
	}
}

func (c *converter) entry() {
	c.passBytes(6)
	if flags := c.pass(16); c.pass(16) == methodDeflate && flags&flagEncrypted == 0 {
		c.passBytes(8) // time and checksum
		empty := c.pass(32) == 0 && flags&flagSizeLater == 0
		c.passBytes(4)
		c.passBytes(c.pass(16) + c.pass(16)) // name and extra fields
		if !empty {
			c.deflate()
		}
	}
}
