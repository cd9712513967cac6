package commandarchive

import (
	"encoding/json"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"redflag/api"
)

// maxCommand is the largest encoded command, in bytes before compression.
const maxCommand = 64 << 10

var encoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(maxCommand), zstd.WithLowerEncoderMem(true))
})

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxCommand), zstd.WithDecoderLowmem(true))
})

// pack encodes a command as compressed JSON. JSON can make an agent's output six times
// as long: a command that gets too long is stored without its execution log.
func pack(c *api.Command) ([]byte, error) {
	b, err := json.Marshal(c)
	if err == nil && len(b) > maxCommand {
		short := *c
		short.Log = nil
		b, err = json.Marshal(&short)
	}
	if err != nil {
		return nil, err
	}
	if len(b) > maxCommand {
		return nil, fmt.Errorf("command %s has %d bytes, more than %d", c.ID, len(b), maxCommand)
	}
	enc, err := encoder()
	if err != nil {
		return nil, err
	}
	return enc.EncodeAll(b, nil), nil
}

// unpack decodes the result of pack. It returns the length of the JSON.
func unpack(packed []byte, c *api.Command) (int, error) {
	dec, err := decoder()
	if err != nil {
		return 0, err
	}
	b, err := dec.DecodeAll(packed, nil)
	if err != nil {
		return 0, err
	}
	return len(b), json.Unmarshal(b, c)
}
