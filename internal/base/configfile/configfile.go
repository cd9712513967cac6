// Package configfile reads the YAML files of --config, and files with environment variables.
//
// It must never drop a part of a file, nor convert a value: 0042 and 1.10 stay as they are written.
package configfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"

	"go.yaml.in/yaml/v4"

	"redflag/internal/base/textfile"
)

// Limits of a file, beside textfile.MaxSize.
const (
	maxValue = 64 << 10 // bytes of one value
	maxKeys  = 1000     // of one mapping: the YAML library compares each key with all others
)

// Read decodes the entries of all documents of a YAML file. A key that occurs twice is an error.
func Read(path string, into any) error {
	b, err := textfile.Read(path, textfile.MaxSize)
	if err != nil {
		return err
	}
	return Decode(b, into)
}

// Decode is Read for the text of a file.
func Decode(b []byte, into any) error {
	all, err := parse(b)
	if err != nil {
		return err
	}
	return all.Decode(into)
}

// With returns the text of a YAML file in which values are set. Other entries keep their spelling. The file
// need not exist.
func With(path string, values map[string]any) ([]byte, error) {
	b, err := textfile.Read(path, textfile.MaxSize)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all, err := parse(b)
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		entry := entryOf(all, key)
		before := *entry
		if err := entry.Encode(values[key]); err != nil {
			return nil, err
		}
		entry.Anchor = before.Anchor
		if entry.Kind == yaml.ScalarNode {
			entry.LineComment = before.LineComment
		}
	}
	return yaml.Marshal(all)
}

// entryOf returns the value of a key, and adds the key if it is missing.
func entryOf(mapping *yaml.Node, key string) *yaml.Node {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	value := &yaml.Node{}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}

// parse joins the documents of a file into one mapping.
func parse(b []byte) (*yaml.Node, error) {
	all := &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"}
	if len(bytes.TrimSpace(b)) == 0 {
		return all, nil
	}
	for documents := yaml.NewDecoder(bytes.NewReader(b)); ; {
		var document yaml.Node
		if err := documents.Decode(&document); errors.Is(err, io.EOF) {
			return all, check(all)
		} else if err != nil {
			return nil, err
		}
		for _, top := range document.Content {
			if top.Kind == yaml.MappingNode {
				all.Content = append(all.Content, top.Content...)
				all.HeadComment = cmp.Or(all.HeadComment, document.HeadComment, top.HeadComment)
				all.FootComment = cmp.Or(document.FootComment, top.FootComment, all.FootComment)
			} else if top.ShortTag() != "!!null" {
				return nil, fmt.Errorf("line %d is not KEY: VALUE", top.Line)
			}
		}
	}
}

// check applies the limits to n and to everything in it.
func check(n *yaml.Node) error {
	if len(n.Value) > maxValue {
		return fmt.Errorf("line %d: the value is larger than %d bytes", n.Line, maxValue)
	}
	if n.Kind == yaml.MappingNode {
		if err := checkKeys(n); err != nil {
			return err
		}
	}
	for _, inner := range n.Content {
		if err := check(inner); err != nil {
			return err
		}
	}
	return nil
}

func checkKeys(mapping *yaml.Node) error {
	lines := map[string]int{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		key := pair[0]
		if first, twice := lines[key.Value]; twice {
			return fmt.Errorf("line %d: %.40q is already set in line %d", key.Line, key.Value, first)
		}
		if lines[key.Value] = key.Line; len(lines) > maxKeys {
			return fmt.Errorf("line %d: there are more than %d keys", key.Line, maxKeys)
		}
	}
	return nil
}
