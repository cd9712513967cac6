package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"redflag/internal/base/durable"
)

// clockInterval is how far time moves on before the lower bound is written again. Each write costs an SD card
// about 20 kB.
const clockInterval = time.Hour

// Clock is the machine's clock with a lower bound: the time of an earlier poll, kept
// across restarts. Setting the machine's clock back therefore cannot make expired
// metadata, certificates or commands valid again. Only a poll raises the bound, to the
// earlier of this machine's time and the node's. So a clock that jumps ahead by accident,
// here or on a node, has no lasting effect. Clock is safe for concurrent use.
type Clock struct {
	path string
	wall func() time.Time

	mu      sync.Mutex
	floor   time.Time
	written time.Time
}

type clockFile struct {
	NotBefore time.Time `json:"not_before"`
}

// OpenClock reads the lower bound from path. A missing or damaged file means that there
// is none.
func OpenClock(path string) (*Clock, error) {
	c := &Clock{path: path, wall: time.Now}
	b, err := durable.ReadFile(path, 4096)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read clock: %w", err)
	}
	var f clockFile
	if err == nil && json.Unmarshal(b, &f) == nil {
		c.floor, c.written = f.NotBefore, f.NotBefore
	}
	return c, nil
}

// Now returns the later of the machine's time and the lower bound.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.wall(); t.After(c.floor) {
		return t
	}
	return c.floor
}

// RaiseFloor raises the lower bound after a poll; theirs is the node's time. The file is
// at most clockInterval behind.
func (c *Clock) RaiseFloor(theirs time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.wall().UTC()
	if theirs.Before(now) {
		now = theirs.UTC()
	}
	if !now.After(c.floor) {
		return nil
	}
	c.floor = now
	if now.Sub(c.written) < clockInterval {
		return nil
	}
	return c.write()
}

// Save writes the lower bound now, so that the next start has all of it.
func (c *Clock) Save() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.floor.Equal(c.written) {
		return nil
	}
	return c.write()
}

// write needs mu.
func (c *Clock) write() error {
	if err := durable.WriteJSON(c.path, clockFile{NotBefore: c.floor}); err != nil {
		return fmt.Errorf("write clock: %w", err)
	}
	c.written = c.floor
	return nil
}
