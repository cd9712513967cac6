package patches

import (
	"bytes"
	"net"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"redflag/internal/notify"
)

// strictServer is a session of a mail server that takes mail only after a login.
type strictServer struct{ smtp.Session }

func (strictServer) Reset()        {}
func (strictServer) Logout() error { return nil }

func (strictServer) Mail(string, *smtp.MailOptions) error {
	return &smtp.SMTPError{Code: 530, Message: "Client not authenticated to send mail"}
}

func TestMissingLoginEndsWithWhatProvidersNeed(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return strictServer{}, nil }))
	go server.Serve(l)
	defer server.Close()

	s, _ := testSetup(t, "me@example.org\n"+l.Addr().String()+"\n")
	var shown bytes.Buffer
	s.cmd.SetOut(&shown)
	err = new(mailStep).ask(t.Context(), s)
	require.ErrorContains(t, err, "Client not authenticated")
	require.ErrorContains(t, err, notify.LoginAdvice)
	require.NotContains(t, err.Error()+shown.String(), "insecure")
}

func TestStandbyLineReachesAnIPv6Address(t *testing.T) {
	require.Equal(t, `scp "/a b/standby.json" [2001:db8::1]: && ssh -t 2001:db8::1 sudo redflag notify install-service standby.json`,
		standbyLine("/a b/standby.json", "2001:db8::1"))
}

func TestMovedTimerWithoutMailGetsNoNotifier(t *testing.T) {
	s, _ := testSetup(t, "none\n")
	require.NoError(t, s.stage.adoptNotifier([]byte("mail: me@example.org\ncredential: /home/me/viewer.json\n")))
	adopted, err := s.stage.readConfig(stagedNotify)
	require.NoError(t, err)
	require.Equal(t, config{"mail": "me@example.org", "credential": installedAt[stagedNotifyCredential]}, adopted)

	require.NoError(t, s.run(t.Context(), []setupStep{&mailStep{}}))
	require.False(t, s.stage.has(stagedNotify), "its test mail would end install.sh before the timer starts")
}

// An earlier setup may have changed the answers, and failed before it printed the line.
func TestSetupAlwaysPrintsTheLineOfItsStandby(t *testing.T) {
	for _, seemsInstalled := range []bool{false, true} {
		s, _ := testSetup(t, "")
		var shown bytes.Buffer
		s.cmd.SetOut(&shown)
		s.standby = &preparedStandby{seemsInstalled: seemsInstalled}
		s.explainStandby(t.Context())
		require.Contains(t, shown.String(), standbyLine(s.stage.path(standbyFile), "HOST"))
	}
}
