package identity

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/trust/pki"
)

// SealingKeys are the keys on this node that decrypt the secrets in the replicated state:
// the current one and, during a rotation, the next. They are safe for concurrent use.
type SealingKeys struct {
	dir string

	mu      sync.Mutex
	current []byte
	next    map[string][]byte // by ID; a rotation that failed may have left one
}

const currentSealingKey = "sealing.key"

// SealingKeyID returns the ID of a sealing key, which does not reveal it.
func SealingKeyID(key []byte) string {
	sum := sha256.Sum256(key)
	return hex.EncodeToString(sum[:])
}

// LoadSealingKeys reads the keys from the directory identity of a node.
func LoadSealingKeys(dir string) (*SealingKeys, error) {
	s := &SealingKeys{dir: dir, next: map[string][]byte{}}
	var err error
	if s.current, err = os.ReadFile(filepath.Join(dir, currentSealingKey)); err != nil {
		return nil, fmt.Errorf("read sealing key: %w", err)
	}
	if _, err := pki.NewSealer(s.current); err != nil {
		return nil, fmt.Errorf("load sealing key: %w", err)
	}
	files, err := filepath.Glob(s.path("*"))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		key, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read next sealing key: %w", err)
		}
		if id := SealingKeyID(key); file == s.path(id) { // anything else is not from Add
			s.next[id] = key
		}
	}
	return s, nil
}

func (s *SealingKeys) path(id string) string { return filepath.Join(s.dir, "sealing-"+id+".next") }

// Key returns the key with an ID from the replicated state. The ID of a cluster's first key
// is empty there. If this node does not have the key yet, the error has CodeUnavailable.
func (s *SealingKeys) Key(id string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == "" || SealingKeyID(s.current) == id {
		return s.current, nil
	}
	if key, ok := s.next[id]; ok {
		return key, nil
	}
	return nil, api.Errorf(api.CodeUnavailable, "this node does not have the cluster's new sealing key yet").
		WithHint("it gets the key from the other nodes: see redflag nodes; or use another node")
}

// Sealer returns the Sealer for a key; see Key.
func (s *SealingKeys) Sealer(id string) (*pki.Sealer, error) {
	key, err := s.Key(id)
	if err != nil {
		return nil, err
	}
	return pki.NewSealer(key)
}

// Open decrypts a sealed secret with any of the keys, or returns pki.ErrUnseal. It is for
// secrets whose key is not known, such as those in a backup.
func (s *SealingKeys) Open(sealed []byte, purpose string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := [][]byte{s.current}
	for _, key := range s.next {
		keys = append(keys, key)
	}
	for _, key := range keys {
		sealer, err := pki.NewSealer(key)
		if err != nil {
			return nil, err
		}
		if plain, err := sealer.Open(sealed, purpose); err == nil {
			return plain, nil
		}
	}
	return nil, pki.ErrUnseal
}

// Add stores the next key, before the cluster uses it.
func (s *SealingKeys) Add(key []byte) error {
	if _, err := pki.NewSealer(key); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	id := SealingKeyID(key)
	if err := durable.WriteFile(s.path(id), key, 0o600); err != nil {
		return err
	}
	s.next[id] = key
	return nil
}

// Use makes a key from Add the current one, and deletes all others. Call it once the cluster
// uses the key and nothing on this node needs the previous one.
func (s *SealingKeys) Use(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == "" || (SealingKeyID(s.current) == id && len(s.next) == 0) {
		return nil
	}
	if key, ok := s.next[id]; ok {
		if err := durable.WriteFile(filepath.Join(s.dir, currentSealingKey), key, 0o600); err != nil {
			return err
		}
		s.current = key
	}
	if SealingKeyID(s.current) != id {
		return fmt.Errorf("sealing key %.8s is not on this node", id)
	}
	for old := range s.next {
		if err := os.Remove(s.path(old)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		delete(s.next, old)
	}
	return durable.SyncDir(s.dir)
}
