package gziptokens

import "math/bits"

// The symbols of deflate (RFC 1951, 3.2.5). Here a length is counted from 3, and a distance from 1.
const (
	endOfBlock      = 256
	firstLength     = 257
	longestMatch    = 285 // the symbol of mostLength
	mostLength      = 255
	distanceSymbols = 30
	mostDistance    = 1<<15 - 1

	// Groups of 1<<lengthGroup or 1<<distanceGroup symbols are followed by the same number of extra bits.
	lengthGroup   = 2
	distanceGroup = 1
)

const (
	tokenMatch     = 0x80
	tokenLongMatch = 0xFE
	tokenEnd       = 0xFF
)

// encodeSymbols converts the symbols of a block to tokens.
func (c *converter) encodeSymbols() {
	run := make([]byte, 0, tokenMatch)
	for c.ok() {
		symbol := c.literals.read(&c.r)
		if len(run) == cap(run) || len(run) > 0 && symbol >= endOfBlock {
			c.w.put(len(run)-1, 8)
			for _, b := range run {
				c.w.put(int(b), 8)
			}
			run = run[:0]
		}
		switch {
		case symbol < endOfBlock:
			run = append(run, byte(symbol))
		case symbol == endOfBlock:
			c.w.put(tokenEnd, 8)
			return
		default:
			c.encodeMatch(symbol)
		}
	}
}

func (c *converter) encodeMatch(symbol int) {
	length := mostLength
	if symbol != longestMatch {
		if length = c.readNumber(symbol-firstLength, lengthGroup); length >= mostLength {
			c.r.refuse("it has a length in a form that the standard does not list")
			return
		}
	}
	distance := c.readNumber(c.distances.read(&c.r), distanceGroup)
	if distance > mostDistance {
		c.r.refuse("it has a match that is too far away")
		return
	}
	token := min(tokenMatch+length, tokenLongMatch)
	if c.w.put(token, 8); token == tokenLongMatch {
		c.w.put(length, 8)
	}
	c.w.put(int(bits.ReverseBytes16(uint16(distance))), 16)
}

// readNumber reads the extra bits of the nth symbol for lengths or distances, and returns the number.
func (c *converter) readNumber(n, group int) int {
	extra := max(0, n>>group-1)
	return (n-extra<<group)<<extra + c.r.take(extra)
}

// decodeTokens converts the tokens of a block to symbols.
func (c *converter) decodeTokens() {
	for c.ok() {
		switch token := c.r.take(8); {
		case token < tokenMatch:
			for range token + 1 {
				c.writeSymbol(&c.literals, c.r.take(8))
			}
		case token < tokenLongMatch:
			c.decodeMatch(token - tokenMatch)
		case token == tokenLongMatch:
			c.decodeMatch(c.r.take(8))
		default:
			c.writeSymbol(&c.literals, endOfBlock)
			return
		}
	}
}

func (c *converter) decodeMatch(length int) {
	if length == mostLength {
		c.writeSymbol(&c.literals, longestMatch)
	} else {
		c.writeNumber(&c.literals, firstLength, length, lengthGroup)
	}
	distance := int(bits.ReverseBytes16(uint16(c.r.take(16))))
	if distance > mostDistance {
		c.r.refuse("it has a match that is too far away")
		return
	}
	c.writeNumber(&c.distances, 0, distance, distanceGroup)
}

// writeNumber writes a length or a distance with the symbols from first on.
func (c *converter) writeNumber(with *code, first, v, group int) {
	extra := max(0, bits.Len(uint(v))-group-1)
	c.writeSymbol(with, first+extra<<group+v>>extra)
	c.w.put(v&(1<<extra-1), extra)
}

func (c *converter) writeSymbol(with *code, symbol int) {
	if !with.write(&c.w, symbol) {
		c.r.refuse("it has a symbol that is not in its code")
	}
}
