package state

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"redflag/api"
)

// Signed is a change that an operator has requested. Its apply verifies the operator's
// signature, role and scope, and that the change follows from the request (see requests).
// A node can therefore delay a change or drop it, but cannot make one of its own.
type Signed struct {
	Request api.SignedRequest `cbor:"1,keyasint"`
	Type    EntryType         `cbor:"2,keyasint"`
	Body    cbor.RawMessage   `cbor:"3,keyasint"`
	// Node is the node that received the request, and From is the client's address. The receiving node supplies Node,
	// From and CorrelationID for the audit log. Nobody verifies these fields.
	Node          string `cbor:"4,keyasint"`
	From          string `cbor:"5,keyasint,omitempty"`
	CorrelationID string `cbor:"6,keyasint,omitempty"`
}

// Sign wraps a change in a Signed entry, together with the operator's request that caused it. change must be an entry
// type of this package.
func Sign(r api.SignedRequest, change any) (Signed, error) {
	b, ok := change.(body)
	if !ok {
		return Signed{}, fmt.Errorf("sign: %T is no entry", change)
	}
	enc, err := marshal(change)
	return Signed{Request: r, Type: b.entryType(), Body: enc}, err
}

// requestLife is the largest allowed difference between the timestamp of a signed request and the time of its log
// entry. A node could therefore delay a request by up to this long.
const requestLife = 10 * time.Minute

// signed is a Signed entry with its decoded change.
type signed struct {
	Signed
	change body
}

func decodeSigned(b []byte) (body, error) {
	var e signed
	if err := unmarshal(b, &e.Signed); err != nil {
		return nil, err
	}
	decode, ok := bodies[e.Type]
	if !ok || e.Type == TypeSigned || e.Type == TypeBatch {
		return nil, fmt.Errorf("type %d in a signed entry", e.Type)
	}
	var err error
	e.change, err = decode(e.Body)
	return e, err
}

func (Signed) entryType() EntryType { return TypeSigned }

// apply is never called. It exists only so that Signed implements body and can be encoded. Decoding yields the
// unexported type signed, which has the real apply.
func (Signed) apply(*tx) []*api.Error { panic("a Signed is decoded before it is applied") }

// level returns the log level that the cluster must have reached for the wrapped change.
func (e signed) level() int { return levelOf(e.change) }

// unsigned returns the change in a Signed entry, and any other entry as it is.
func unsigned(b body) body {
	if s, ok := b.(signed); ok {
		return s.change
	}
	return b
}

func (e signed) apply(t *tx) []*api.Error {
	op, err := t.verifyRequest(&e.Request)
	if err == nil {
		err = t.authorize(op.Operator, &e.Signed, e.change)
	}
	if err != nil {
		t.auditRefusal("node "+e.Node, e.Request.Method+" "+e.Request.Path, e.Type, err.Code)
		return singleResult(err)
	}
	// A request can cause several entries, but only one of each type. This rule keeps a node from replaying a request
	// that it has recorded.
	key := requestKey(&e.Request)
	done := []EntryType(nil)
	known := t.get(key, &done)
	if slices.Contains(done, e.Type) {
		return singleResult(api.Errorf(api.CodeConflict, "the request was carried out before").WithHint("sign a new one"))
	}
	t.by = op
	errs := e.change.apply(t)
	for _, err := range errs {
		if err != nil {
			return errs
		}
	}
	if !known {
		t.rememberRequest(key)
		e.auditRequest(t)
	}
	t.put(key, append(done, e.Type))
	return errs
}

// verifyRequest checks the signature of a request, and returns the operator who signed it.
func (t *tx) verifyRequest(r *api.SignedRequest) (Operator, *api.Error) {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return Operator{}, errNoCluster()
	}
	row := loadSigner(t.get, r.Operator)
	return row, checkRequestAndBody(r, c.ID, &row, t.now)
}

// loadSigner returns the operator or the sign-in session with an ID, or the zero Operator.
func loadSigner(get getter, id string) (row Operator) {
	if !get(idKey(keyOperator, id), &row) {
		get(idKey(keySession, id), &row)
	}
	return row
}

func checkRequestAndBody(r *api.SignedRequest, cluster string, by *Operator, now time.Time) *api.Error {
	if !r.Covers(r.Body) {
		return api.Errorf(api.CodeUnauthenticated, "the body is not the one that %.128q has signed", r.Operator)
	}
	return CheckRequest(r, cluster, by.Operator, by.PublicKey, now)
}

// CheckRequest verifies the signature and the timestamp of a request, and that the operator's key is valid at the
// time now. It does not check the request's body.
func CheckRequest(r *api.SignedRequest, cluster string, op api.Operator, public []byte, now time.Time) *api.Error {
	if !r.Verify(cluster, public) {
		return api.Errorf(api.CodeUnauthenticated, "the signature of operator %.128q is not valid here", r.Operator).
			WithHint("is the credential file from this cluster, and the newest one? Without any admin: redflag operator recover")
	}
	if !op.Live(now) && op.Provider != "" {
		return api.Errorf(api.CodeUnauthenticated, "the session %s has ended", op.ID).WithHint("redflag login")
	}
	if !op.Live(now) {
		return api.Errorf(api.CodeUnauthenticated, "the key of operator %s is revoked or has expired", op.ID).WithHint("%s", ExpiredHint(&op, now))
	}
	if off := now.Sub(time.Unix(r.Time, 0)); off.Abs() > requestLife {
		return api.Errorf(api.CodeUnauthenticated, "the request was signed at %s, and here it is %s",
			time.Unix(r.Time, 0).UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)).
			WithHint("correct the clock that is wrong, on this machine or on the node, and repeat the request")
	}
	return nil
}

// auditRequest adds the request to the audit log.
func (e signed) auditRequest(t *tx) {
	r, _, _ := findRequest(e.Request.Method, e.Request.Path)
	detail := truncateForAudit(string(e.Request.Body))
	if n := len(e.Request.Body); n > 8*maxDetail {
		detail = fmt.Sprintf("%d bytes", n)
	}
	if rollout, ok := e.change.(CreateRollout); ok {
		if fields := t.rolloutAuditFields(&rollout); len(fields) > 0 {
			detail = prependJSONFields(fields, string(e.Request.Body))
		}
	}
	// The only possible error is a text that is too long, and all texts are truncated here.
	_ = t.appendAuditRecord(api.AuditRecord{
		Who: e.Request.Operator, Action: r.pattern, Target: truncateForAudit(strings.TrimSuffix(e.Request.Path, "?")), Detail: detail,
		From: truncateForAudit(e.From), Node: truncateForAudit(e.Node), CorrelationID: truncateForAudit(e.CorrelationID), Signed: true,
	})
	t.expireAudit()
}

// quoteJSON returns s as a JSON string, with control characters replaced by spaces. Unlike encoding/json, its output
// cannot change with the version of Go.
func quoteJSON(s string) string {
	plain := strings.Map(func(r rune) rune { return max(r, ' ') }, s)
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(plain) + `"`
}

// auditRefusal adds a denied change to the audit log. It stores the error's code instead of the error's text. Nodes
// of different versions may word the text differently, and their states must stay equal.
func (t *tx) auditRefusal(who, action string, typ EntryType, code api.Code) {
	_ = t.appendAuditRecord(api.AuditRecord{Who: truncateForAudit(who), Action: truncateForAudit("denied: " + action), Detail: api.RefusedEntry(code, int(typ))})
}

// truncateForAudit truncates a text so that it fits into an audit record.
func truncateForAudit(s string) string {
	return truncate(s, maxDetail/2)
}

// requestKey returns the key of the row that lists the entry types which a signed request has already caused.
func requestKey(r *api.SignedRequest) []byte {
	sum := sha256.Sum256([]byte(r.Operator + "\n" + r.ID))
	return append([]byte{keyRequest}, sum[:16]...)
}

func requestOrderKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyRequestOrder}, number)
}

// keptRequests is how many signed requests the state remembers to detect replays. The limit is a count and not an
// age, because a compromised leader could change the time to make nodes forget requests.
const keptRequests = 100_000

// rememberRequest adds a request to the list that detects replays, and deletes the oldest one if the list is full.
func (t *tx) rememberRequest(key []byte) {
	var number uint64
	t.get(keyRequestHead, &number)
	number++
	t.put(keyRequestHead, number)
	t.put(requestOrderKey(number), key)
	if number <= keptRequests {
		return
	}
	var old []byte
	if t.get(requestOrderKey(number-keptRequests), &old) {
		t.delete(old)
		t.delete(requestOrderKey(number - keptRequests))
	}
}
