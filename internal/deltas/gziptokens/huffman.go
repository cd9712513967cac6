package gziptokens

import "math/bits"

const (
	longestWord = 15 // bits
	mostSymbols = 288
)

// code is a canonical Huffman code (RFC 1951, 3.2.2).
type code struct {
	lengths [mostSymbols]uint8 // of the word of each symbol; 0 if it has none
	words   [mostSymbols]uint16
	longest int
	symbols []uint16 // by the next longest bits; plus one, so that 0 stands for none
}

// set makes c the code with these lengths of words. It reports false if there are not that many words.
func (c *code) set(lengths []uint8) bool {
	clear(c.lengths[copy(c.lengths[:], lengths):])
	var count, next [longestWord + 1]int
	c.longest = 0
	for _, n := range lengths {
		count[n]++
		c.longest = max(c.longest, int(n))
	}
	for n, first := 1, 0; n <= longestWord; n++ {
		if next[n] = first; first+count[n] > 1<<n {
			return false
		}
		first = (first + count[n]) << 1
	}
	c.symbols = append(c.symbols[:0], make([]uint16, 1<<c.longest)...)
	for symbol, n := range lengths {
		if n == 0 {
			continue
		}
		c.words[symbol] = bits.Reverse16(uint16(next[n])) >> (16 - n)
		next[n]++
		for i := int(c.words[symbol]); i < len(c.symbols); i += 1 << n {
			c.symbols[i] = uint16(symbol + 1)
		}
	}
	return true
}

// read returns the next symbol.
func (c *code) read(r *bitReader) int {
	symbol := int(c.symbols[r.peek(c.longest)]) - 1
	if symbol < 0 {
		r.refuse("it has a word that is not in its code")
		return 0
	}
	r.take(int(c.lengths[symbol]))
	return symbol
}

// write writes a symbol, and reports whether it has a word.
func (c *code) write(w *bitWriter, symbol int) bool {
	n := int(c.lengths[symbol])
	if n > 0 {
		w.put(int(c.words[symbol]), n)
	}
	return n > 0
}
