package commandarchive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"redflag/internal/base/durable"
	"redflag/internal/base/telemetry"
)

// Earlier versions stored the archive in numbered files of JSON lines, called
// segments. They are imported from the newest to the oldest, each in a transaction of
// its own, and deleted after it. After a crash the last segment may be imported again;
// its records are then ignored as duplicates.

const (
	segmentSuffix = ".jsonl"
	// maxSegment is the largest segment, in bytes. They were closed from 4 MiB on.
	maxSegment = 64 << 20
	// importTime is how long a call of Append continues to import.
	importTime = time.Second
)

// segments are the files that are not imported yet.
type segments struct {
	dir     string
	numbers []int // ascending
	bytes   int64
}

func findSegments(dir string) (*segments, error) {
	s := &segments{dir: dir}
	names, err := filepath.Glob(filepath.Join(dir, "*"+segmentSuffix))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		n, err := strconv.Atoi(strings.TrimSuffix(filepath.Base(name), segmentSuffix))
		if err != nil || n < 1 {
			continue
		}
		s.numbers = append(s.numbers, n)
		s.bytes += sizeOf(name)
	}
	slices.Sort(s.numbers)
	return s, nil
}

func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

func (s *segments) empty() bool { return len(s.numbers) == 0 }

func (s *segments) path(number int) string {
	return filepath.Join(s.dir, fmt.Sprintf("%08d%s", number, segmentSuffix))
}

// remove deletes a segment.
func (s *segments) remove(number int) error {
	path := s.path(number)
	size := sizeOf(path)
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.skip(number, size)
	return durable.SyncDir(s.dir)
}

// skip removes a segment from the list, but not from the disk.
func (s *segments) skip(number int, size int64) {
	s.bytes -= size
	s.numbers = slices.DeleteFunc(s.numbers, func(n int) bool { return n == number })
}

// importSome imports segments for importTime.
func (a *Archive) importSome(ctx context.Context) {
	for began := time.Now(); !a.old.empty() && ctx.Err() == nil && time.Since(began) < importTime; {
		if err := a.importSegment(ctx); err != nil {
			a.log.Error("archive of an earlier version not imported, trying again", telemetry.KeyError, err)
			return
		}
		if a.old.empty() {
			a.log.Info("archive of an earlier version imported")
		}
	}
}

// importSegment imports the newest segment and deletes it. A segment without a single
// readable record stays on disk.
func (a *Archive) importSegment(ctx context.Context) error {
	number := a.old.numbers[len(a.old.numbers)-1]
	path := a.old.path(number)
	b, err := durable.ReadFile(path, maxSegment)
	records := parseSegment(b)
	if err == nil && len(records) == 0 && len(b) > 0 {
		err = errors.New("the file contains no valid record")
	}
	if err != nil {
		a.log.Error("file of the archive not imported, it stays where it is", "file", path, telemetry.KeyError, err)
		a.old.skip(number, sizeOf(path))
		return nil
	}
	if err := a.insert(ctx, records); err != nil {
		return err
	}
	return a.old.remove(number)
}

// parseSegment returns the records of a segment. It skips damaged lines, such as the
// last one after a crash.
func parseSegment(b []byte) []Record {
	var records []Record
	for line := range bytes.Lines(b) {
		if r, ok := parseLine(line); ok {
			records = append(records, r)
		}
	}
	return records
}

// parseLine parses a line of the form "CRC JSON\n". The CRC-32 covers the JSON and has
// 8 hex digits.
func parseLine(line []byte) (r Record, ok bool) {
	sum, text, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	want, err := strconv.ParseUint(string(sum), 16, 32)
	if err != nil || len(sum) != 8 || uint32(want) != crc32.ChecksumIEEE(text) {
		return r, false
	}
	return r, json.Unmarshal(text, &r) == nil
}
