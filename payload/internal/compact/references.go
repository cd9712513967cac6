package compact

// form is a way in which a 32-bit word refers to another place.
type form uint32

const (
	relative form = iota // a distance in bytes, as in amd64 code and in many tables
	branch               // arm64: a distance in instructions
	page                 // arm64: ADRP, a distance in pages of 4 KiB
	inPage               // arm64: the low 12 bits of an address, after an ADRP
)

// reference is a word of the old version, read as if it referred to another place.
// Nothing is disassembled: the mixers learn when this reading is right.
type reference struct {
	form   form
	word   uint32
	target uint32 // position in the old version
	// The operand has width bits from bit low on, and counts units of 1<<scale bytes.
	low, width, scale uint8
}

// placement says where a word lies in both versions.
type placement struct {
	old, fresh           uint32 // positions
	oldOrigin, newOrigin uint32 // positions of the address 0
}

// operand returns the signed operand of the word w, in bytes.
func (r *reference) operand(w uint32) uint32 {
	if r.form == page {
		return (w>>5<<2 | w>>29&3) << 12
	}
	return uint32(int32(w<<(32-r.low-r.width))>>(32-r.width)) << r.scale
}

// withOperand returns the word with another operand.
func (r *reference) withOperand(bytes uint32) uint32 {
	if r.form == page {
		pages := uint32(int32(bytes) >> 12)
		return r.word&0x9f00001f | pages&3<<29 | pages>>2&0x7ffff<<5
	}
	mask := (uint32(1)<<r.width - 1) << r.low
	return r.word&^mask | bytes>>r.scale<<r.low&mask
}

// change returns what is added to the word if its target moves by shift.
func (r *reference) change(shift uint32, at *placement) uint32 {
	if r.form == relative {
		return shift - (at.fresh - at.old)
	}
	return r.withOperand(r.operandFor(r.target+shift, at)) - r.word
}

// operandFor returns the operand with which an arm64 instruction refers to a
// position of the new version.
func (r *reference) operandFor(target uint32, at *placement) uint32 {
	switch r.form {
	case page:
		return (target-at.newOrigin)&^0xfff - (at.fresh-at.newOrigin)&^0xfff
	case inPage:
		return (target - at.newOrigin) & 0xfff
	default:
		return target - at.fresh
	}
}

// shift is the inverse of change. An instruction that holds a part of an address
// only gives a shift that is right for this part.
func (r *reference) shift(change uint32, at *placement) uint32 {
	if r.form == relative {
		return change + (at.fresh - at.old)
	}
	withProgram := at.newOrigin - at.oldOrigin
	return withProgram + r.operand(r.word+change) - r.operandFor(r.target+withProgram, at)
}

// registers holds the last ADRP for each register of arm64.
type registers [32]struct{ at, page uint32 }

// holdsPage reports whether a recent ADRP has set the base register of the
// instruction w, which lies at a position of the old version.
func (g *registers) holdsPage(w, position uint32) bool { return position-g[w>>5&31].at < 512 }

// read interprets the arm64 instruction at the start of code. It leaves r as it is
// if the instruction refers to nothing.
func (g *registers) read(r *reference, code []byte, at *placement) {
	w := r.word
	scale, addsOffset := offsetScale(w)
	switch {
	case w&0x7c000000 == 0x14000000: // B, BL
		*r = reference{form: branch, word: w, width: 26, scale: 2}
	case w&0xff000010 == 0x54000000, w&0x7e000000 == 0x34000000: // B.cond, CBZ, CBNZ
		*r = reference{form: branch, word: w, low: 5, width: 19, scale: 2}
	case w&0x7e000000 == 0x36000000: // TBZ, TBNZ
		*r = reference{form: branch, word: w, low: 5, width: 14, scale: 2}
	case isADRP(w):
		r.form = page
		start := at.oldOrigin + (at.old-at.oldOrigin)&^0xfff + r.operand(w)
		g[w&31].at = at.old
		g[w&31].page = start
		r.target = start + nextOffset(code, w&31)
	case addsOffset && g.holdsPage(w, at.old):
		*r = reference{form: inPage, word: w, low: 10, width: 12, scale: scale}
		r.target = g[w>>5&31].page + r.operand(w)&0xfff
	}
	if r.form == branch {
		r.target = at.old + r.operand(w)
	}
}

func isADRP(w uint32) bool { return w&0x9f000000 == 0x90000000 }

// offsetScale recognizes instructions that add 12 bits to a register.
func offsetScale(w uint32) (scale uint8, ok bool) {
	switch {
	case w&0xffc00000 == 0x91000000: // ADD
		return 0, true
	case w&0x3f800000 == 0x3d800000: // LDR and STR of 128 bits
		return 4, true
	default: // other forms of LDR and STR
		return uint8(w >> 30), w&0x3b000000 == 0x39000000
	}
}

// nextOffset returns what one of the next instructions adds to a register.
func nextOffset(code []byte, register uint32) uint32 {
	for at := 4; at < margin; at += 4 {
		w := word(code, at)
		if scale, ok := offsetScale(w); ok && w>>5&31 == register {
			return w >> 10 << scale & 0xfff
		}
	}
	return 0
}
