package durable

import "encoding/json"

// WriteJSON is WriteFile for a value in JSON. Only the owner can read the file.
func WriteJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return WriteFile(path, b, 0o600)
}

// ReadJSON is ReadFile for a value in JSON.
func ReadJSON(path string, limit int64, into any) error {
	b, err := ReadFile(path, limit)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, into)
}
