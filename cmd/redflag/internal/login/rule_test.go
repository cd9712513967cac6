package login

import (
	"testing"

	"github.com/stretchr/testify/require"

	"redflag/api"
)

func TestRules(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"viewer if groups=staff":                               "viewer if groups=staff",
		`  Admin  in all if groups = "IT admins" `:             "admin if groups=IT admins",
		"operator in customer=acme if groups=it and amr=mfa":   "operator in label:customer=acme if amr=mfa and groups=it",
		"viewer if groups=Research and Development":            "viewer if groups=Research and Development",
		"viewer in region:eu if groups=cn=it,ou=groups,dc=org": "viewer in region:eu if groups=cn=it,ou=groups,dc=org",
	} {
		rule, err := parseRule(text)
		require.NoError(t, err, text)
		require.Equal(t, want, ruleText(rule))
	}
	for _, text := range []string{"", "admin", "admin if", "admin if groups", "admin if groups=", "groups=it", "admin if groups=a and groups=b", "admin in = if a=b"} {
		_, err := parseRule(text)
		require.Equal(t, api.CodeInvalid, api.CodeOf(err), text)
	}
}
