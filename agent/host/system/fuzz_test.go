package system

import (
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func FuzzParseRelease(f *testing.F) {
	f.Add("ID=debian\nPRETTY_NAME=\"Debian \\\"12\\\"\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		for _, v := range parseRelease(text) {
			require.True(t, utf8.ValidString(clip(v)))
			require.LessOrEqual(t, len(clip(v)), maxText)
		}
	})
}

func FuzzParseServices(f *testing.F) {
	f.Add("Id=ssh.service\nNames=ssh.service sshd.service\nActiveState=active\nSubState=running\nNRestarts=2\n\nId=cron.service\nActiveState=failed\n")
	f.Add("Id=ssh.service\nTriggeredBy=ssh.socket\n\nId=ssh.socket\nActiveState=active\nWantedBy=sockets.target\nListen=[::]:22 (Stream)\nTriggers=ssh.service\n")
	f.Fuzz(func(t *testing.T, out string) {
		for _, s := range parseServices(out) {
			require.Contains(t, out, s.Name)
			require.True(t, s.Failed || !s.Retrying)
		}
	})
}

func FuzzParseContainers(f *testing.F) {
	f.Add("5d41 0 /shop running 0 restart=always 0\n7c2a 2 job exited 1 restart= 42\n")
	f.Fuzz(func(t *testing.T, out string) {
		all := map[string]Container{}
		parseContainers(all, "docker", out)
		for _, c := range all {
			if c.Name != clip(c.Name) || c.Status == "" {
				t.Fatalf("%+v", c)
			}
		}
	})
}
