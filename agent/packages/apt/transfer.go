package apt

import (
	"context"
	"net/http"
	"os"
	"strconv"

	"redflag/agent/fetch/local"
	"redflag/api"
)

// transfer is a file on its way from the agent to apt. The agent fetches several files at once,
// but apt shows the progress of only one file per transport: the one that started last.
type transfer struct {
	method  *method
	request Message
	size    int64
	// shown is the file that apt watches. While it is not nil, the transfer holds method.current.
	shown *local.Placeholder
}

// serve answers a request with a file from the agent, or passes it on.
func (m *method) serve(ctx context.Context, msg Message, c api.Content) {
	if m.serveList(ctx, msg, c) {
		return
	}
	t := &transfer{method: m, request: msg, size: c.Size}
	request := m.bases.request(c, msg.Get("Filename"))
	request.Direct = m.isDirect(c)
	err := m.agent.GetUpdate(ctx, request, msg.Get("Filename"), t.progress)
	if t.shown != nil {
		defer m.current.Unlock()
		t.shown.Close()
	}
	switch {
	case ctx.Err() != nil:
	case local.IsHeld(err):
		m.fail(msg, err.Error())
	case err != nil:
		_ = m.forward(msg) // a failure here means that apt has exited, which also ends take
	default:
		t.done()
	}
}

// isDirect returns local.Request.Direct for content.
func (m *method) isDirect(c api.Content) bool { return m.ordinary && !m.private(c.Origins[0]) }

// progress shows how much has arrived, unless apt shows another file.
func (t *transfer) progress(done int64) {
	if t.shown == nil {
		if !t.method.current.TryLock() {
			return
		}
		shown, err := local.NewPlaceholder(t.request.Get("Filename"))
		if err != nil {
			t.method.current.Unlock()
			return
		}
		t.shown = &shown
		t.tell(codeStart, "URI Start")
	}
	t.shown.Grow(done)
}

// done tells apt that the file is complete.
func (t *transfer) done() {
	if t.shown == nil {
		t.method.current.Lock()
		defer t.method.current.Unlock()
		t.tell(codeStart, "URI Start")
	}
	file := t.request.Get("Filename")
	fields := []Field{{"Filename", file}}
	if info, err := os.Stat(file); err == nil {
		fields = append(fields, Field{"Last-Modified", info.ModTime().UTC().Format(http.TimeFormat)})
	}
	t.tell(codeDone, "URI Done", fields...)
}

func (t *transfer) tell(code int, title string, more ...Field) {
	_ = t.method.tell(NewMessage(code, title, append([]Field{{"URI", t.request.Get("URI")}, {"Size", strconv.FormatInt(t.size, 10)}}, more...)...))
}

// fail tells apt that a file cannot be delivered.
func (m *method) fail(request Message, reason string) {
	_ = m.tell(NewMessage(codeFailure, "URI Failure", Field{"URI", request.Get("URI")}, Field{"Message", reason}))
}
