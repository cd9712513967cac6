package signing_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/theupdateframework/go-tuf/v2/metadata"

	"redflag/trust"
	"redflag/trust/signing"
)

// A later version has signed targets that this one cannot install. They stay as they are while this
// version publishes and renews, and no agent of this version accepts them.
func TestTargetsOfALaterVersionAreKept(t *testing.T) {
	for name, c := range map[string]struct {
		fields   string
		installs bool
	}{
		"type":   {fields: `"install":{"type":"flatpak","remote":"flathub"}`},
		"check":  {fields: `"install":{"checks":[{"kind":"dbus","target":"org.example"}]}`},
		"coding": {fields: `"coding":{"method":"brotli"}`},
		"field":  {fields: `"notes":{"url":"https://example.org/?a=1"}`, installs: true},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOwner(t)
			keys, later := o.Keys(), target("1.0.0", "later")
			file, err := keys.AddTarget(nil, later, time.Now())
			require.NoError(t, err)
			m, err := trust.Parse[metadata.TargetsType](file)
			require.NoError(t, err)
			custom := strings.TrimSuffix(string(*m.Signed.Targets[later.Path].Custom), "}") + "," + c.fields + "}"
			m.Signed.Targets[later.Path].Custom = new(json.RawMessage(custom))
			m.ClearSignatures()
			file, err = m.ToBytes(false)
			require.NoError(t, err)
			staged, err := keys.Sign(signing.Staged{Targets: file})
			require.NoError(t, err)
			require.NoError(t, keys.Commit(staged.Targets))

			staged, err = keys.RenewTargets(signing.Staged{}, time.Now())
			require.NoError(t, err)
			require.NoError(t, keys.Commit(staged.Targets))
			if c.installs {
				o.PublishTarget(later)
			}
			o.PublishTarget(target("2.0.0", "known"))

			m, err = trust.Parse[metadata.TargetsType](o.Targets())
			require.NoError(t, err)
			require.JSONEq(t, custom, string(*m.Signed.Targets[later.Path].Custom))
			require.NoError(t, o.installs("app/2.0.0"))
			if err := o.installs(later.Path); c.installs {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, trust.ErrMalformed)
			}
		})
	}
}
