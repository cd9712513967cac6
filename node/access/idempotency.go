package access

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"net/http"

	"redflag/api"
	"redflag/node/web"
)

const maxIdempotencyKey = 255

// OnceKey is derived from a caller's Idempotency-Key: the ID of the object that the
// request creates, and its secret if it has one. All nodes derive the same values, so
// that a repeated request names the same object on each of them. The object itself
// shows that the request was carried out; nothing else is stored.
type OnceKey struct{ ID, Secret string }

// Once returns the request's OnceKey, or nil without an Idempotency-Key.
func (g *Guard) Once(r *http.Request) (*OnceKey, error) {
	key := r.Header.Get(web.HeaderIdempotency)
	if key == "" {
		return nil, nil //nolint:nilnil // no key is no error
	}
	if len(key) > maxIdempotencyKey {
		return nil, api.Errorf(api.CodeInvalid, "the %s is too long", web.HeaderIdempotency).WithHint("use %d bytes at most, such as a UUID", maxIdempotencyKey)
	}
	sealingKey, err := g.sealingKey()
	if err != nil {
		return nil, err
	}
	derive, err := hkdf.Key(sha256.New, sealingKey, nil, "redflag idempotency", sha256.Size)
	if err != nil {
		return nil, err
	}
	mac := hmac.New(sha256.New, derive)
	for _, part := range []string{OperatorID(r), r.Pattern, key} {
		_, _ = mac.Write(append([]byte(part), 0))
	}
	sum := mac.Sum(nil)
	return &OnceKey{
		ID:     hex.EncodeToString(sum[:8]),
		Secret: base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[8:]),
	}, nil
}
