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
	// Node has received the request, from the address From. Both and the correlation ID
	// are claims of that node, for the audit log.
	Node          string `cbor:"4,keyasint"`
	From          string `cbor:"5,keyasint,omitempty"`
	CorrelationID string `cbor:"6,keyasint,omitempty"`
}

// Sign returns the Signed entry for a change, a struct of this package that follows from
// the request.
func Sign(r api.SignedRequest, change any) (Signed, error) {
	b, ok := change.(body)
	if !ok {
		return Signed{}, fmt.Errorf("sign: %T is no entry", change)
	}
	enc, err := marshal(change)
	return Signed{Request: r, Type: b.entryType(), Body: enc}, err
}

// requestLife is how far the time of a request may be from the time of the log. A node can
// withhold a request for that long and still have it carried out.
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

// apply only exists so that a Signed can be encoded: decoding returns a signed.
func (Signed) apply(*tx) []*api.Error { panic("a Signed is decoded before it is applied") }

// level returns the level of the change if that is higher.
func (e signed) level() int { return LevelOfBody(e.change) }

func (e signed) apply(t *tx) []*api.Error {
	op, err := t.verify(&e.Request)
	if err == nil {
		err = t.authorize(op.Operator, &e.Signed, e.change)
	}
	if err != nil {
		t.refuse("node "+e.Node, e.Request.Method+" "+e.Request.Path, e.Type, err.Code)
		return single(err)
	}
	// A request can cause several changes, but each of them once: nobody can repeat a
	// request that others have recorded.
	key, done := requestKey(&e.Request), []EntryType(nil)
	known := t.get(key, &done)
	if slices.Contains(done, e.Type) {
		return single(api.Errorf(api.CodeConflict, "the request was carried out before").WithHint("sign a new one"))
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
		e.record(t)
	}
	t.put(key, append(done, e.Type))
	return errs
}

// verify returns the operator that has signed a request.
func (t *tx) verify(r *api.SignedRequest) (Operator, *api.Error) {
	var c Cluster
	if !t.get(keyCluster, &c) {
		return Operator{}, notFounded()
	}
	row := signer(t.get, r.Operator)
	return row, checkWhole(r, c.ID, &row, t.now)
}

// signer returns the operator or the session with an ID, or the zero Operator.
func signer(get getter, id string) (row Operator) {
	if !get(idKey(keyOperator, id), &row) {
		get(idKey(keySession, id), &row)
	}
	return row
}

func checkWhole(r *api.SignedRequest, cluster string, by *Operator, now time.Time) *api.Error {
	if !r.Covers(r.Body) {
		return api.Errorf(api.CodeUnauthenticated, "the body is not the one that %.128q has signed", r.Operator)
	}
	return CheckRequest(r, cluster, by.Operator, by.PublicKey, now)
}

// CheckRequest returns the error with which the state machine refuses the signature of a
// request at the time now, or nil. It does not read the body.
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

// record adds the request to the audit log.
func (e signed) record(t *tx) {
	r, _, _ := findRequest(e.Request.Method, e.Request.Path)
	detail := cut(string(e.Request.Body))
	if n := len(e.Request.Body); n > 8*maxDetail {
		detail = fmt.Sprintf("%d bytes", n)
	}
	if rollout, ok := e.change.(CreateRollout); ok {
		if fields := t.rolloutFields(&rollout); len(fields) > 0 {
			detail = withFieldsFirst(fields, string(e.Request.Body))
		}
	}
	_ = t.audit(api.AuditRecord{ // only refuses texts that are too long
		Who: e.Request.Operator, Action: r.pattern, Target: cut(strings.TrimSuffix(e.Request.Path, "?")), Detail: detail,
		From: cut(e.From), Node: cut(e.Node), CorrelationID: cut(e.CorrelationID), Signed: true,
	})
	t.expireAudit()
}

// quoted returns a text as a string of JSON. Unlike encoding/json, it is the same in every version of Go.
func quoted(s string) string {
	plain := strings.Map(func(r rune) rune { return max(r, ' ') }, s)
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(plain) + `"`
}

// refuse records a change that nobody was allowed to make. The record has the code of the error
// and not its text: nodes of two versions may word that differently, and would have different
// states. AuditRecord.Words explains it.
func (t *tx) refuse(who, action string, typ EntryType, code api.Code) {
	_ = t.audit(api.AuditRecord{Who: cut(who), Action: cut("denied: " + action), Detail: api.RefusedEntry(code, int(typ))})
}

// cut truncates a text for the audit log.
func cut(s string) string {
	return strings.ToValidUTF8(s[:min(len(s), maxDetail/2)], "")
}

// requestKey returns the key of the row that lists what a request has caused.
func requestKey(r *api.SignedRequest) []byte {
	sum := sha256.Sum256([]byte(r.Operator + "\n" + r.ID))
	return append([]byte{keyRequest}, sum[:16]...)
}

func requestOrderKey(number uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyRequestOrder}, number)
}

// keptRequests is the number of requests that the state remembers. It does not depend on the
// time, which a stolen leader could choose so that the others accept old requests again.
const keptRequests = 100_000

// rememberRequest numbers a new request, and forgets the oldest one.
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
