package notify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net/mail"
	"slices"
	"strings"
	"time"

	"redflag/api"
	"redflag/internal/base/text"
	"redflag/internal/notify/incidents"
)

// Mail sends the events of each poll as one email.
type Mail struct {
	via  transport
	from *mail.Address // nil lets the transport choose the sender
	to   []string
}

// transport sends a message that has local line endings.
type transport interface {
	send(ctx context.Context, from string, to []string, message []byte) error
}

func newMail(via transport, from string, to []string) (*Mail, error) {
	m := &Mail{via: via}
	for _, s := range to {
		a, err := parseAddress(s)
		if err != nil {
			return nil, err
		}
		m.to = append(m.to, a.Address)
	}
	slices.Sort(m.to)
	if from != "" {
		var err error
		if m.from, err = parseAddress(from); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// parseAddress also accepts the name of a local user, such as root.
func parseAddress(s string) (*mail.Address, error) {
	a, err := mail.ParseAddress(s)
	if api.ValidID(s) {
		a, err = &mail.Address{Address: s}, nil
	}
	if err != nil || strings.HasPrefix(a.Address, "-") {
		return nil, api.Errorf(api.CodeInvalid, "%.80q is not a mail address", s).WithHint("write ops@example.org, or the name of a local user")
	}
	return a, nil
}

// Name implements Destination.
func (m *Mail) Name() string { return "mail to " + strings.Join(m.to, ", ") }

// Batch implements Destination.
func (*Mail) Batch() int { return 500 }

// Deliver implements Destination.
func (m *Mail) Deliver(ctx context.Context, notices []Notice) error {
	message, err := m.compose(notices)
	if err != nil {
		return err
	}
	return m.via.send(ctx, cmp.Or(m.from, &mail.Address{}).Address, m.to, message)
}

// Check reports whether the mail server would accept a mail, without sending one. A sendmail program cannot be asked.
func (m *Mail) Check(ctx context.Context) error {
	server, ok := m.via.(*smtpServer)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeout)
	defer cancel()
	return server.check(ctx, m.from.Address, m.to)
}

// longestSubject limits the part of a subject that comes from an event, in bytes.
const longestSubject = 200

// compose returns the message, with a paragraph for each incident. The most urgent one comes first and is also the
// subject. The message has local line endings, which is what sendmail expects.
func (m *Mail) compose(notices []Notice) ([]byte, error) {
	events := make([]api.FleetEvent, len(notices))
	byKey := map[string]*Notice{}
	for i := range notices {
		events[i] = notices[i].FleetEvent
		byKey[keyOf(&events[i])] = &notices[i]
	}
	all := incidents.Group(events)
	subject := "[RedFlag] " + all[0].Headline(longestSubject)
	if len(all) > 1 {
		subject += fmt.Sprintf(" (+%d more)", len(all)-1)
	}
	var b bytes.Buffer
	if m.from != nil && m.from.Name != "" {
		fmt.Fprintf(&b, "From: %s\n", m.from)
	} else if m.from != nil {
		fmt.Fprintf(&b, "From: %s\n", m.from.Address)
	}
	fmt.Fprintf(&b, "To: %s\nSubject: %s\nDate: %s\n", strings.Join(m.to, ",\n "),
		strings.ReplaceAll(mime.QEncoding.Encode("utf-8", subject), "?= =?", "?=\n =?"), time.Now().Format(time.RFC1123Z))
	b.WriteString("Auto-Submitted: auto-generated\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n\n")
	body := quotedprintable.NewWriter(&b)
	for _, incident := range all {
		writeIncident(body, incident, byKey[keyOf(&incident[0])])
	}
	_, err := fmt.Fprintf(body, "Sent by redflag notify for the cluster %s.\n", text.OneLine(notices[0].Cluster))
	err = errors.Join(err, body.Close())
	return bytes.ReplaceAll(b.Bytes(), []byte("\r\n"), []byte("\n")), err
}

// writeIncident writes a paragraph about an incident. first is the notice of its first event.
func writeIncident(w io.Writer, incident incidents.Incident, first *Notice) {
	n := *first
	n.FleetEvent = incident[0]
	fmt.Fprintln(w, text.OneLine(n.Title()))
	for _, line := range n.Details {
		fmt.Fprintf(w, "  %s\n", text.OneLine(line))
	}
	for _, machine := range incident.Machines() {
		fmt.Fprintf(w, "  now:      %s\n", text.OneLine(machine))
	}
	if n.Advice != "" {
		fmt.Fprintf(w, "  next:     %s\n", text.OneLine(n.Advice))
	}
	if n.Kind != KindSummary {
		fmt.Fprintf(w, "  since:    %s\n", n.OpenedAt.Format(time.RFC3339))
	}
	if n.State == api.EventResolved && n.Severity != api.SeverityInfo {
		fmt.Fprintf(w, "  resolved: %s\n", n.ResolvedAt.Format(time.RFC3339))
	}
	for _, e := range incident[1:] {
		fmt.Fprintf(w, "  also:     %s [event %d]\n", text.OneLine(e.Title()), e.ID)
	}
	if n.ID != 0 {
		fmt.Fprintf(w, "  details:  redflag events show %d\n", n.ID)
	}
	if n.Reminder && n.ID != 0 {
		fmt.Fprintf(w, "  reminder: weekly while it is open; to stop that: redflag events ack %d\n", n.ID)
	} else if n.Reminder {
		fmt.Fprintln(w, "  reminder: weekly while it is open")
	}
	fmt.Fprintln(w)
}
