package compat

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"sync"
)

// Request is a request that the CLI of a released version made, and how a node of that version
// answered.
type Request struct {
	Command string   `json:"command"` // the CLI's arguments
	Method  string   `json:"method"`
	Path    string   `json:"path"` // with the query
	Body    []byte   `json:"body,omitempty"`
	Status  int      `json:"status"`
	Shape   []string `json:"shape,omitempty"` // shape of the response: see Shape
}

// Recorder is a proxy that records requests on their way to a node.
type Recorder struct {
	proxy *httputil.ReverseProxy

	mu       sync.Mutex
	command  string
	requests []Request
}

// NewRecorder returns a Recorder for the API of a node.
func NewRecorder(node *url.URL) *Recorder {
	return &Recorder{proxy: httputil.NewSingleHostReverseProxy(node)}
}

// Next names the command that makes the following requests.
func (r *Recorder) Next(command string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.command = command
}

// ServeHTTP implements http.Handler.
func (r *Recorder) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	answer := &recording{ResponseWriter: w, status: http.StatusOK}
	r.proxy.ServeHTTP(answer, req)

	r.mu.Lock()
	defer r.mu.Unlock()
	one := Request{Command: r.command, Method: req.Method, Path: req.URL.RequestURI(), Body: body, Status: answer.status, Shape: Shape(answer.body.Bytes())}
	same := func(o Request) bool {
		return o.Command == one.Command && o.Method == http.MethodGet && o.Path == one.Path
	}
	if i := slices.IndexFunc(r.requests, same); i >= 0 { // the CLI polls, so it repeats requests
		r.requests[i] = one
		return
	}
	r.requests = append(r.requests, one)
}

type recording struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
}

func (r *recording) WriteHeader(status int) { r.status = status; r.ResponseWriter.WriteHeader(status) }

func (r *recording) Write(b []byte) (int, error) {
	if r.body.Len() < 1<<20 {
		_, _ = r.body.Write(b)
	}
	return r.ResponseWriter.Write(b)
}

// Save writes the requests to a file, one per line.
func (r *Recorder) Save(path string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	for _, one := range r.requests {
		if err := enc.Encode(one); err != nil {
			return err
		}
	}
	return os.WriteFile(path, b.Bytes(), 0o644)
}

// Requests reads what Save has written.
func Requests(path string) (out []Request, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for dec := json.NewDecoder(bytes.NewReader(b)); dec.More(); {
		var one Request
		if err := dec.Decode(&one); err != nil {
			return nil, err
		}
		out = append(out, one)
	}
	return out, nil
}
