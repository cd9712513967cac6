package apt

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"redflag/api"
)

// Message is a message between apt and a transport: a line with a number and a text, and
// lines "Name: value". An empty line ends it.
type Message struct {
	Code   int
	Fields []Field
	text   string // as received or to be sent, with the empty line
}

// Field is a line of a message.
type Field struct{ Name, Value string }

// The numbers of messages.
const (
	codeCapabilities = 100
	codeStart        = 200
	codeDone         = 201
	codeFailure      = 400
	codeAcquire      = 600
	codeConfigure    = 601
)

// maxMessage bounds a message in bytes. The longest has all of apt's configuration.
const maxMessage = 8 << 20

var errMessage = errors.New("malformed message of apt")

// ReadMessage reads the next message. It returns io.EOF if there is none.
func ReadMessage(r *bufio.Reader) (Message, error) {
	var m Message
	var text strings.Builder
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			if errors.Is(err, io.EOF) && text.Len()+len(line) > 0 {
				err = io.ErrUnexpectedEOF
			}
			return m, err
		}
		if text.Len()+len(line) > maxMessage {
			return m, fmt.Errorf("%w: it is too long", errMessage)
		}
		content := strings.TrimRight(line, "\r\n")
		if content == "" {
			if text.Len() == 0 { // between messages
				continue
			}
			text.WriteString("\n")
			m.text = text.String()
			return m, nil
		}
		if text.Len() == 0 {
			number, _, _ := strings.Cut(content, " ")
			if m.Code, err = strconv.Atoi(number); err != nil {
				return m, fmt.Errorf("%w: %.80q", errMessage, content)
			}
		} else if name, value, ok := strings.Cut(content, ":"); ok {
			m.Fields = append(m.Fields, Field{name, strings.TrimSpace(value)})
		}
		text.WriteString(line)
	}
}

// NewMessage returns a message to send. Values may be untrusted text, such as a node's error, so their
// control characters become spaces: a value can never start a new field or message.
func NewMessage(code int, title string, fields ...Field) Message {
	text := fmt.Appendf(nil, "%d %s\n", code, title)
	for i, f := range fields {
		fields[i].Value = strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return ' '
			}
			return r
		}, f.Value)
		text = fmt.Appendf(text, "%s: %s\n", f.Name, fields[i].Value)
	}
	return Message{Code: code, Fields: fields, text: string(text) + "\n"}
}

// with returns the message with one more line.
func (m Message) with(line string) Message {
	m.text = strings.TrimSuffix(m.text, "\n") + line + "\n\n"
	return m
}

// String returns the message as it is sent.
func (m Message) String() string { return m.text }

// Get returns the value of a field, or "" if it is missing.
func (m Message) Get(name string) string {
	for _, f := range m.Fields {
		if strings.EqualFold(f.Name, name) {
			return f.Value
		}
	}
	return ""
}

// content returns the file that apt requests, and whether its hash and size are known.
// The hash of a file that changes, such as InRelease, is not.
func (m Message) content() (api.Content, bool) {
	size, err := strconv.ParseInt(m.Get("Expected-Checksum-FileSize"), 10, 64)
	c := api.Content{SHA256: m.Get("Expected-SHA256"), Size: size, Origins: []string{m.Get("URI")}}
	return c, m.Code == codeAcquire && err == nil && c.Validate() == nil && m.Get("Filename") != ""
}
