package compact

// The sources of guesses at how a word changes, in the order in which they are tried.
const (
	sameTarget   = iota // like the last reference to the same place
	movedTarget         // as the steps have moved the place that it refers to
	sameValue           // like the last word of this value, such as a type's ID in BTF
	movedAddress        // as the steps have moved the place whose address it is
	nearTarget          // like the last reference to a place nearby
	nearValue           // like the last similar value, such as an offset in Go's tables
	sameField           // like the last word of this size between similar words
	latest              // like one of the last three changes
	sources      = latest + 3
)

// remembered lists the sources that rest on notes.
var remembered = [...]int{sameTarget, nearTarget, sameValue, nearValue, sameField}

const (
	// targetNotes is the number of sources at the start of remembered whose notes
	// hold the shift of a target. The others hold the change of a word.
	targetNotes = 2
	// maxNotes is the largest size of the table of notes (4 MiB).
	maxNotes = 1 << 19
)

// note remembers the last change for a key.
type note struct {
	value uint32
	check uint16 // a part of the key
	trust uint16 // 0: unused, 1: was wrong, 2: new, 3: was right
}

// guess holds the likely changes of one word.
type guess struct {
	reference
	at      placement
	keys    [len(remembered)]uint32
	changes [sources]uint32 // what to add to the word; 0 if a source expects nothing
	offered uint32          // a bit for each source before sameField that expects a change
	trust   uint32          // two bits for each note
	field   uint32          // the sizes of the word and its neighbours
}

// agreeing returns a bit for each source that expects a change.
func (g *guess) agreeing(change uint32) (set uint32) {
	for source, c := range &g.changes {
		set |= bitOf(c == change) << source
	}
	return set
}

// predictor guesses how words change.
type predictor struct {
	moves     moves
	registers registers
	notes     []note
	latest    [sources - latest]uint32
}

// guess fills g for the word at index i of a piece.
func (p *predictor) guess(g *guess, in *piece, i int) {
	w := word(in.old, i)
	g.at = in.placement(i)
	g.reference = reference{word: w, target: g.at.old + 4 + w}
	if in.isInstruction(i) {
		p.registers.read(&g.reference, in.old[i:], &g.at)
	}
	g.field = magnitude(w) | sizeClass(word(in.old, i-4))<<6 | sizeClass(word(in.old, i+4))<<10
	g.keys = [...]uint32{
		hash(g.target, sameTarget|uint32(g.form)<<4),
		hash(g.target>>9, nearTarget|uint32(g.form)<<4),
		hash(w, sameValue),
		hash(w>>8, nearValue),
		hash(w>>14, sameField|g.field<<4),
	}
	g.changes = [sources]uint32{latest: p.latest[0], p.latest[1], p.latest[2]}
	p.recall(g)
	if shift, ok := p.moves.shift(g.target); ok {
		g.changes[movedTarget] = g.change(shift, &g.at)
	}
	if shift, ok := p.moves.shift(g.at.oldOrigin + w); ok && w >= 4096 {
		g.changes[movedAddress] = shift - (g.at.newOrigin - g.at.oldOrigin)
	}
	g.offered = 0
	for source, change := range g.changes[:sameField] {
		g.offered |= bitOf(change != 0) << source
	}
}

func (p *predictor) note(key uint32) *note { return &p.notes[scale(key, len(p.notes))] }

// recall adds the guesses that rest on notes.
func (p *predictor) recall(g *guess) {
	var notes [len(remembered)]note
	for k, key := range &g.keys { // a loop of its own, so that cache misses overlap
		notes[k] = *p.note(key)
	}
	g.trust = 0
	for k, n := range &notes {
		if n.check != uint16(g.keys[k]) || n.trust == 0 {
			continue
		}
		g.trust |= uint32(n.trust) << (2 * k)
		if k < targetNotes {
			n.value = g.change(n.value, &g.at)
		}
		g.changes[remembered[k]] = n.value
	}
}

// learn notes how the word of a guess has changed.
func (p *predictor) learn(g *guess, change uint32) {
	shift := g.shift(change, &g.at)
	for k, key := range &g.keys {
		n := note{value: change, check: uint16(key), trust: 2}
		if k < targetNotes {
			n.value = shift
		}
		if g.changes[remembered[k]] == change {
			n.trust = 3
		}
		*p.note(key) = n
	}
	if change == p.latest[0] {
		return
	}
	if change != p.latest[1] {
		p.latest[2] = p.latest[1]
	}
	p.latest[1] = p.latest[0]
	p.latest[0] = change
}

// doubt notes that the word of a guess has not changed.
func (p *predictor) doubt(g *guess) {
	for k, key := range &g.keys {
		if g.changes[remembered[k]] != 0 {
			p.note(key).trust = 1
		}
	}
}

// sizeClass returns the number of hexadecimal digits of a signed word, from 0 to 8.
func sizeClass(w uint32) uint32 { return (magnitude(w^uint32(int32(w)>>31)) + 3) / 4 }
