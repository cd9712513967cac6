package manual

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"redflag/e2e/harness"
)

var (
	operatorKey = regexp.MustCompile(`rfk\.[\w.-]+\.[A-Z2-7]{26}`)
	privateKey  = regexp.MustCompile(`-----BEGIN PRIVATE KEY-----\n[\w+/=\n]+-----END PRIVATE KEY-----`)
)

// requireNoKeys fails if the server's disk or its daily backup has a key that signs updates or acts as an operator, other
// than the standby notifier's, which can only read.
func requireNoKeys(server, you *machine) {
	t := you.t
	const find = "sudo find .config/redflag /var/lib/redflag-patches/ "
	signers := you.run(find+"-name '*.pub' -exec cat {} +") + "\n"
	require.GreaterOrEqual(t, strings.Count(signers, "BEGIN PUBLIC KEY"), 4, "two root keys, the targets key and the timer's")
	salts := strings.Split(you.run(find+"-name '*.age' -exec sed -sn 2p {} +"), "\n")
	require.Regexp(t, operatorKey, you.run("cat .config/redflag/operator.json"))
	standbys := operatorKey.FindString(you.run("cat .config/redflag/standby.json"))

	for place, data := range map[string][]byte{"backup": server.dailyBackup(), "disk": server.writtenFiles()} {
		for _, salt := range salts {
			require.False(t, bytes.Contains(data, []byte(salt)), "the %s has an encrypted signing key", place)
		}
		keys := privateKey.FindAll(data, -1)
		require.NotEmpty(t, keys, "the %s has the cluster's own keys", place)
		for _, key := range keys {
			require.NotContains(t, signers, publicKeyOf(key), "the %s has a signing key", place)
		}
		for _, key := range operatorKey.FindAll(data, -1) {
			require.True(t, place == "disk" && string(key) == standbys, "the %s has an operator's key", place)
		}
	}
}

func publicKeyOf(private []byte) string {
	decoded, _ := pem.Decode(private)
	key := harness.Must(x509.ParsePKCS8PrivateKey(decoded.Bytes)).(crypto.Signer)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: harness.Must(x509.MarshalPKIXPublicKey(key.Public()))}))
}

// dailyBackup waits for the backup, and returns its decrypted archive.
func (m *machine) dailyBackup() []byte {
	sealed := harness.Must(os.ReadFile(m.path(m.await("ls /var/backups/redflag/*.backup", "."))))
	key := harness.Must(age.NewScryptIdentity(m.run("cat /etc/redflag/backup.passphrase")))
	return harness.Must(io.ReadAll(harness.Must(age.Decrypt(bytes.NewReader(sealed), key))))
}

// writtenFiles returns the content of all files that a container has written to its disk, with the log of its services.
func (m *machine) writtenFiles() (all []byte) {
	const overlay = "../up" // see systemdtest/boot.sh
	require.NoError(m.t, filepath.WalkDir(m.path(overlay), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var content []byte
			content, err = os.ReadFile(path)
			all = append(all, content...)
		}
		if errors.Is(err, fs.ErrNotExist) { // the node is running
			return nil
		}
		return err
	}))
	return all
}
