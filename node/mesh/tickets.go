package mesh

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
)

// ticketRenewal is the age from which a resumed session gets a new ticket. crypto/tls accepts one for a week.
const ticketRenewal = 24 * time.Hour

// tickets makes TLS session tickets of half the usual size, and renews them once a day instead of with
// each connection. Tickets are most of the bytes of a poll on a new connection. A ticket holds the agent's
// certificate and that of its CA, so it is compressed with the cluster's CAs as the dictionary. A node
// needs no memory for it, also after a restart.
type tickets struct {
	seal        cipher.AEAD
	authorities func() []byte // PEM

	mu     sync.Mutex
	bundle string // of authorities, for which encode and decode were made
	encode *zstd.Encoder
	decode *zstd.Decoder
}

func newTickets(key [32]byte, authorities func() []byte) (*tickets, error) {
	own, err := hkdf.Expand(sha256.New, key[:], "redflag-small-tickets/1", len(key))
	if err != nil {
		return nil, fmt.Errorf("derive ticket key: %w", err)
	}
	block, err := aes.NewCipher(own)
	if err != nil {
		return nil, fmt.Errorf("derive ticket key: %w", err)
	}
	seal, err := cipher.NewGCMWithRandomNonce(block)
	return &tickets{seal: seal, authorities: authorities}, err
}

// serve makes a server use these tickets. conf must have a GetConfigForClient that returns a new configuration.
func (t *tickets) serve(conf *tls.Config) {
	usual := conf.GetConfigForClient
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		live, err := usual(hello)
		if err != nil {
			return nil, err
		}
		live.WrapSession = t.wrap
		live.UnwrapSession = func(ticket []byte, _ tls.ConnectionState) (*tls.SessionState, error) {
			session, issued := t.unwrap(ticket)
			if session == nil {
				return nil, nil // a full handshake follows
			}
			// From here on, this only decides about the next ticket. If the session is refused after all, pki.Resume connects without it.
			live.SessionTicketsDisabled = time.Since(issued) < ticketRenewal
			return session, nil
		}
		return live, nil
	}
}

// dictionary returns the certificates of a PEM bundle as DER.
func dictionary(bundle []byte) (all []byte) {
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, block.Bytes...)
	}
	return all
}

func (t *tickets) wrap(_ tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
	state, err := session.Bytes()
	if err != nil {
		return nil, err
	}
	bundle := t.authorities()
	encode, _, err := t.coders(bundle)
	if err != nil {
		return nil, err
	}
	issued := binary.BigEndian.AppendUint32(nil, uint32(time.Now().Unix())) // it fits until 2106
	return t.seal.Seal(nil, nil, encode.EncodeAll(state, issued), bundle), nil
}

// unwrap returns nil unless this node has issued the ticket, while it had the same CAs.
func (t *tickets) unwrap(ticket []byte) (_ *tls.SessionState, issued time.Time) {
	bundle := t.authorities()
	b, err := t.seal.Open(nil, nil, ticket, bundle)
	if err != nil || len(b) < 4 {
		return nil, issued
	}
	_, decode, err := t.coders(bundle)
	if err != nil {
		return nil, issued
	}
	state, err := decode.DecodeAll(b[4:], make([]byte, 0, 1<<10))
	if err != nil {
		return nil, issued
	}
	session, err := tls.ParseSessionState(state)
	if err != nil {
		return nil, issued
	}
	return session, time.Unix(int64(binary.BigEndian.Uint32(b)), 0)
}

// maxSession bounds a session in bytes, for tickets that were forged with a copy of this node's disk.
const maxSession = 64 << 10

// coders returns the encoder and the decoder for a CA bundle.
func (t *tickets) coders(bundle []byte) (*zstd.Encoder, *zstd.Decoder, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bundle == string(bundle) {
		return t.encode, t.decode, nil
	}
	dict := dictionary(bundle)
	encode, err := zstd.NewWriter(nil, zstd.WithEncoderDictRaw(0, dict), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxSession),
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, nil, err
	}
	decode, err := zstd.NewReader(nil, zstd.WithDecoderDictRaw(0, dict), zstd.WithDecoderMaxMemory(maxSession), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, nil, err
	}
	t.bundle, t.encode, t.decode = string(bundle), encode, decode
	return encode, decode, nil
}
