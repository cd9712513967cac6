package telemetry

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/klauspost/compress/zstd"

	"redflag/api"
)

var encoder = sync.OnceValues(func() (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(128<<10), zstd.WithLowerEncoderMem(true))
})

var decoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(api.MaxLogBatch), zstd.WithDecoderLowmem(true))
})

// PackLines compresses log lines for an upload.
func PackLines(lines []byte) ([]byte, error) {
	enc, err := encoder()
	if err != nil {
		return nil, fmt.Errorf("compress log lines: %w", err)
	}
	return enc.EncodeAll(lines, nil), nil
}

// maxLines is the largest number of lines in a batch: each line costs the receiver
// more than its bytes. A real log line has more than 64 bytes.
const maxLines = api.MaxLogBatch / 64

// UnpackLines decompresses the result of PackLines. It refuses batches that are too
// large, and lines that are empty, too long or too many.
func UnpackLines(b []byte) ([][]byte, error) {
	dec, err := decoder()
	if err != nil {
		return nil, err
	}
	raw, err := dec.DecodeAll(b, nil)
	if err != nil || len(raw) > api.MaxLogBatch {
		return nil, api.Errorf(api.CodeInvalid, "the log batch cannot be unpacked")
	}
	var lines [][]byte
	for line := range bytes.Lines(raw) {
		line = bytes.TrimSuffix(line, []byte("\n"))
		if len(line) == 0 || len(line) > api.MaxLogLine {
			return nil, api.Errorf(api.CodeInvalid, "a log line has %d bytes, which is out of range", len(line))
		}
		if len(lines) == maxLines {
			return nil, api.Errorf(api.CodeInvalid, "a log batch has more than %d lines", maxLines)
		}
		lines = append(lines, line)
	}
	return lines, nil
}
