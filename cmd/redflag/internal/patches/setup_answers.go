package patches

import (
	"encoding/json"
	"os"
	"strings"

	"redflag/internal/base/durable"
)

// answer is what the operator has said to a question, with the password that it has needed.
type answer struct {
	Text   string `json:"text"`
	Secret string `json:"secret,omitempty"`
}

// answers keeps the answers of a setup that has not finished, so that the next one offers them. The file is in the stage,
// which only its owner can read, and which gets the mail password anyway. The zero value keeps nothing.
type answers struct {
	file       string
	byQuestion map[string]answer
}

// openAnswers reads the answers in a file. Without them, the setup only has other defaults.
func openAnswers(file string) answers {
	a := answers{file: file}
	text, err := os.ReadFile(file)
	if err != nil || json.Unmarshal(text, &a.byQuestion) != nil || a.byQuestion == nil {
		a.byQuestion = map[string]answer{}
	}
	return a
}

// keep notes an answer. One that equals the default needs no note, unless it has a password.
func (a answers) keep(q *question, given answer) error {
	if a.file == "" {
		return nil
	}
	a.byQuestion[q.text] = given
	if given == (answer{Text: q.fallback}) {
		delete(a.byQuestion, q.text)
	}
	text, err := json.Marshal(a.byQuestion) //nolint:gosec // only the owner can read the file
	if err != nil {
		return err
	}
	return durable.WriteFile(a.file, text, 0o600)
}

// masked hides the password in an answer such as smtp://USER:PASSWORD@HOST, also without the scheme.
func masked(text string) string {
	start := 0
	if i := strings.Index(text, "://"); i >= 0 {
		start = i + len("://")
	}
	end := strings.LastIndex(text, "@")
	colon := strings.Index(text[start:], ":")
	if colon < 0 || start+colon > end {
		return text
	}
	return text[:start+colon] + ":xxxxx" + text[end:]
}
