package keys

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/node/identity"
	"redflag/publish/ceremony"
	"redflag/trust"
	"redflag/trust/signing"
)

// pendingExt ends the name of the file in the key directory that has the credential's key until the reply arrives.
const pendingExt = ".joining"

func newOperatorJoin() *cobra.Command {
	var reply string
	var yes bool
	cmd := &cobra.Command{
		Use:   "join NAME",
		Short: "Get a credential and signing keys of your own in a colleague's cluster",
		Long: `Get a credential and signing keys of your own in a colleague's cluster.

Run this on your own computer. It creates your keys, and writes their public halves to the file
NAME.request. An admin confirms that with redflag operator add, and sends you NAME.reply. Then
run this command again with --reply. No secret leaves your computer, and you can repeat each step.

Compare each file's fingerprint with the admin by phone or in person. The reply tells your
computer which cluster and which signing keys to trust.

You can then do all that the first admin can: approve updates, set up the timer, renew and
change keys, and add further colleagues. A credential that you had before is kept beside the
new one.`,
		Example: "  redflag operator join bob\n  redflag operator join bob --reply bob.reply",
		Args:    cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := api.CheckID("operator", args[0]); err != nil {
				return err
			}
			if reply == "" {
				return requestToJoin(cmd, args[0])
			}
			return finishJoining(cmd, args[0], reply, yes)
		},
	}
	f := cmd.Flags()
	f.StringVar(&reply, "reply", "", "the file that the admin has sent back, from redflag operator add")
	f.BoolVar(&yes, "yes", false, "do not ask whether the fingerprint of the reply is right")
	f.String("keys", DefaultDir(), "directory for your signing keys")
	AddPassphraseFlags(cmd)
	addPlainKeysFlag(cmd)
	return cmd
}

func pendingPath(cmd *cobra.Command, name string) string {
	return filepath.Join(Dir(cmd), name+pendingExt)
}

// pendingJoin returns the name in a request of dir that has had no reply, or "".
func pendingJoin(dir string) string {
	entries, _ := os.ReadDir(dir) // it need not exist
	for _, entry := range entries {
		if name, ok := strings.CutSuffix(entry.Name(), pendingExt); ok {
			return name
		}
	}
	return ""
}

func requestToJoin(cmd *cobra.Command, name string) error {
	if name == api.Founder {
		return cli.Usagef("%s is the name of the first admin\n  next: choose a name of your own", name)
	}
	WarnOnNodeHost(cmd)
	key, err := pendingKey(cmd, name)
	if err != nil {
		return err
	}
	opts := newKeyOptions(cmd)
	if opts.Passphrase != nil {
		opts.Passphrase = sync.OnceValues(opts.Passphrase)
	}
	request := &joinFile{Kind: requestKind, Colleague: ceremony.Colleague{Name: name, Credential: key.Public()}}
	request.Colleague.RootKey, err = ensureKey(Dir(cmd), name+"-root", opts)
	if err != nil {
		return err
	}
	request.Colleague.TargetsKey, err = ensureKey(Dir(cmd), name+"-targets", opts)
	if err != nil {
		return err
	}
	path := name + "." + requestKind
	if err := request.write(path); err != nil {
		return err
	}
	return cli.Printf(cmd, "your keys are in %s\nwrote %s, which has no secret; its fingerprint is %s\n  next: send that file to an admin who has signing keys, who runs: redflag operator add %[2]s\n",
		Dir(cmd), path, request.fingerprint())
}

// pendingKey returns the key of the future credential, which it creates once. It refuses a name whose joining has
// finished, because the signing keys of that name may have been revoked since.
func pendingKey(cmd *cobra.Command, name string) (*api.OperatorKey, error) {
	path := pendingPath(cmd, name)
	if _, err := os.Stat(path); err == nil {
		return keyIn(path)
	}
	if _, err := os.Stat(signing.PublicKeyPath(Dir(cmd), name+"-root")); err == nil {
		return nil, api.Errorf(api.CodeConflict, "this computer has joined as %s before", name).
			WithHint("redflag keys status shows whether your keys are valid; to join with new keys, choose another name, or rename %s", Dir(cmd))
	}
	if err := os.MkdirAll(Dir(cmd), 0o700); err != nil {
		return nil, err
	}
	key := api.NewOperatorKey("unknown", name) // the reply names the cluster
	return &key, cli.CreateCredential(path, identity.Credential{Key: &key})
}

func keyIn(path string) (*api.OperatorKey, error) {
	cred, err := cli.ReadCredential(path)
	if err == nil && cred.Key == nil {
		err = api.Errorf(api.CodeInvalid, "%s has no key", path)
	}
	return cred.Key, err
}

// ensureKey creates a signing key unless it exists, and returns its public half.
func ensureKey(dir, name string, opts signing.Options) ([]byte, error) {
	_, err := signing.NewKey(dir, name, opts)
	if err != nil && !errors.Is(err, signing.ErrKeysExist) {
		return nil, err
	}
	return publicHalf(dir, name)
}

func publicHalf(dir, name string) ([]byte, error) {
	public, err := readPublicKey(signing.PublicKeyPath(dir, name))
	if err != nil {
		return nil, err
	}
	return x509.MarshalPKIXPublicKey(public)
}

func finishJoining(cmd *cobra.Command, name, path string, yes bool) error {
	reply, err := readJoinFile(path, replyKind, "redflag operator add")
	if err != nil {
		return err
	}
	cred, err := credentialFrom(cmd, name, reply)
	if err != nil {
		return err
	}
	if err := checkSameCluster(cmd, reply); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "The reply has the fingerprint %s.\n", reply.fingerprint())
	if err := cli.Confirm(cmd, yes, "Has the admin told you the same fingerprint, by phone or in person?", "you have not joined"); err != nil {
		return err
	}
	client, err := cli.ClientFor(cmd, cred)
	if err != nil {
		return err
	}
	cred.Servers = slices.Clone(client.Servers) // --server counts for later commands too
	k, err := ceremony.Join(cmd.Context(), client, Dir(cmd), reply.Anchor)
	if err != nil {
		return err
	}
	if err := saveCredential(cmd, cred); err != nil {
		return err
	}
	if err := os.Remove(pendingPath(cmd, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return printJoined(cmd, k, name)
}

func credentialPath(cmd *cobra.Command) string {
	path, _ := cmd.Flags().GetString("credential")
	return path
}

// credentialFrom returns the caller's new credential, if the reply is for the keys on this computer.
func credentialFrom(cmd *cobra.Command, name string, reply *joinFile) (identity.Credential, error) {
	key, err := keyIn(pendingPath(cmd, name))
	if err != nil {
		key, err = keyIn(credentialPath(cmd)) // the command is repeated
	}
	root, _ := publicHalf(Dir(cmd), name+"-root") // a missing key matches nothing
	targets, _ := publicHalf(Dir(cmd), name+"-targets")
	added := reply.Colleague
	sameSigningKeys := bytes.Equal(added.RootKey, root) && bytes.Equal(added.TargetsKey, targets)
	sameCredential := err == nil && added.Name == name && bytes.Equal(added.Credential, key.Public())
	if !sameCredential || !sameSigningKeys {
		return identity.Credential{}, api.Errorf(api.CodeConflict, "you have not joined: the reply is not for the keys of %s in %s", name, Dir(cmd)).
			WithHint("use the computer, the name and the --keys of your request. If you did, the admin has added somebody else's keys, and must run redflag keys revoke %s and redflag operator revoke %[1]s", added.Name)
	}
	if !api.ValidID(reply.Cluster) || len(reply.Servers) == 0 {
		return identity.Credential{}, api.Errorf(api.CodeInvalid, "the reply is damaged: it names no cluster").WithHint("ask the admin to send the file again")
	}
	key.Cluster = reply.Cluster
	return identity.Credential{Servers: reply.Servers, Authorities: reply.Authorities, Key: key}, nil
}

// checkSameCluster refuses to mix two clusters in one credential file or key directory.
func checkSameCluster(cmd *cobra.Command, reply *joinFile) error {
	repo, err := signing.Open(Dir(cmd), signing.Options{})
	if err == nil && !bytes.Equal(repo.First(), reply.Anchor.FirstRoot) {
		return api.Errorf(api.CodeConflict, "you have not joined: %s has the keys of another cluster", Dir(cmd)).
			WithHint("make a new request in a directory of its own: redflag operator join NAME --keys DIR")
	}
	old, err := cli.ReadCredential(credentialPath(cmd))
	missing := api.CodeOf(err) == api.CodeUnauthenticated
	if !missing && old.Cluster() != reply.Cluster {
		return api.Errorf(api.CodeConflict, "you have not joined: the file %s exists, and is not a credential of this cluster", credentialPath(cmd)).
			WithHint("rename that file, or name a new one with --credential")
	}
	return nil
}

// saveCredential never drops an earlier credential, which may be that of an admin.
func saveCredential(cmd *cobra.Command, cred identity.Credential) error {
	path := credentialPath(cmd)
	old, err := cli.ReadCredential(path)
	if err == nil && (old.Key == nil || *old.Key != *cred.Key) {
		kept, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".replaced-")
		if err != nil {
			return err
		}
		if err := errors.Join(kept.Close(), cli.WriteCredential(kept.Name(), old)); err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "your earlier credential is now in %s\n", kept.Name())
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return cli.WriteCredential(path, cred)
}

func printJoined(cmd *cobra.Command, k *ceremony.Keys, name string) error {
	held, err := k.Held("root")
	if err != nil {
		return err
	}
	can := "you can approve updates, and renew and change keys"
	if len(held) == 0 {
		can = "you cannot sign until enough holders of root keys have signed the change that adds your keys, and one has run redflag keys push"
	}
	roles, err := trust.Roles(k.Repo.Root(), nil)
	if err != nil {
		return err
	}
	for _, role := range roles {
		if role.Threshold > 1 {
			can += fmt.Sprintf("\na change of the %s needs the signatures of %d keys, so others must sign yours with redflag keys sign", role.Role, role.Threshold)
		}
	}
	return cli.Printf(cmd, "you are the admin %s, and your credential is in %s\n%s\n  keep: a backup of %s, and the passphrase\n  next: redflag status\n",
		name, credentialPath(cmd), can, Dir(cmd))
}
