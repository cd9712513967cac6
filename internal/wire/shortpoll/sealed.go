package shortpoll

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"strings"
)

// A sealed poll is a short poll on a TCP connection of its own, without TLS. It is for an idle agent whose
// connection the node does not keep: a handshake would be most of the bytes and of the processor time. As in NTS
// (RFC 8915), the key has come through TLS. Its answer is Unchanged or a refusal, so all news still take TLS.
//
//	poll:    SealedMark, length, ID of the pass (8 bytes), sealed number (4 bytes) and query
//	answer:  SealedMark, length, sealed Unchanged
//	refusal: SealedMark, 0
//
// The length is one byte, and counts what follows it. Sealing is AES-128-GCM with a random nonce. The additional
// data of a poll is its ID, and that of an answer the whole poll.
const (
	// SealedMark is no content type of TLS, and no letter.
	SealedMark = 0xf5

	idSize     = 8
	keySize    = 16
	numberSize = 4
	// passMark separates a pass from the answer that it comes with.
	passMark = "+"
)

var errNotSealed = errors.New("this is not a sealed message")

// Pass lets one agent send sealed polls to one node. Both keep it only in memory.
type Pass struct {
	ID  PassID
	key [keySize]byte
}

// PassID is the public part of a pass.
type PassID [idSize]byte

// NewPass returns a random pass.
func NewPass() (p Pass) {
	_, _ = rand.Read(p.ID[:]) // it never fails
	_, _ = rand.Read(p.key[:])
	return p
}

// Suffix returns what a node appends to PollResponse.Repeat or to Unchanged, to hand over the pass.
func (p *Pass) Suffix() string {
	return passMark + base64.RawURLEncoding.EncodeToString(append(p.ID[:], p.key[:]...))
}

// cutPass splits off a Suffix. The pass is nil if there is no valid one.
func cutPass(s string) (string, *Pass) {
	s, suffix, _ := strings.Cut(s, passMark)
	b, err := base64.RawURLEncoding.DecodeString(suffix)
	if err != nil || len(b) != idSize+keySize {
		return s, nil
	}
	return s, &Pass{ID: PassID(b), key: [keySize]byte(b[idSize:])}
}

func (p *Pass) aead() cipher.AEAD {
	block, _ := aes.NewCipher(p.key[:])            // it fails only for a key of another size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // and this only for another cipher
	return aead
}

// SealedPoll is the content of a poll's frame.
type SealedPoll []byte

func (p *Pass) sealPoll(number uint32, query string) SealedPoll {
	plain := append(binary.BigEndian.AppendUint32(nil, number), query...)
	return append(p.ID[:], p.aead().Seal(nil, nil, plain, p.ID[:])...)
}

// Pass returns the ID of the pass that the poll claims to be sealed with.
func (s SealedPoll) Pass() (id PassID) {
	copy(id[:], s)
	return id
}

// Open returns the query of a poll that was sealed with this pass. Its number is higher than those of all
// earlier polls, unless somebody has replayed it.
func (p *Pass) Open(s SealedPoll) (number uint32, query string, ok bool) {
	if len(s) < idSize {
		return 0, "", false
	}
	plain, err := p.aead().Open(nil, nil, s[idSize:], s[:idSize])
	if err != nil || len(plain) < numberSize {
		return 0, "", false
	}
	return binary.BigEndian.Uint32(plain), string(plain[numberSize:]), true
}

// Answer returns the content of the frame that answers a poll.
func (p *Pass) Answer(s SealedPoll, unchanged []byte) []byte {
	return p.aead().Seal(nil, nil, unchanged, s)
}

// WriteFrame sends a poll or an answer, or a refusal if content is empty.
func WriteFrame(w io.Writer, content []byte) error {
	length := byte(len(content))
	if int(length) != len(content) {
		return errNotSealed
	}
	_, err := w.Write(append([]byte{SealedMark, length}, content...))
	return err
}

// ReadFrame returns what WriteFrame has sent. It may read beyond it: a connection has one frame each way.
func ReadFrame(r io.Reader) ([]byte, error) {
	const head = 2
	b := make([]byte, head+255)
	n, err := io.ReadAtLeast(r, b, head)
	if err != nil {
		return nil, err
	}
	if b[0] != SealedMark {
		return nil, errNotSealed
	}
	end := head + int(b[1])
	_, err = io.ReadFull(r, b[min(n, end):end])
	return b[head:end], err
}
