package keys

import (
	"crypto"
	"path/filepath"

	"github.com/mattn/go-shellwords"
	"github.com/spf13/cobra"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/textfile"
	"redflag/trust/signing"
)

func newKeysNew() *cobra.Command {
	var file, command string
	cmd := &cobra.Command{
		Use:   "new NAME",
		Short: "Create a key on this machine, for the holders of the root keys to add to a role",
		Long: `Create a key on this machine, for the holders of the root keys to add to a role.

Send only the .pub file to them, for redflag keys add. They send back 1.root.json,
root.json and targets.json: put these into the --keys directory. For a colleague who is to do
all that you do, redflag operator join is shorter.

With --command the key is in a hardware token or a key service, and a program signs. The
program gets the 32 bytes of a SHA-256 on its input, and prints their ECDSA P-256 signature
in DER. It has your environment. It signs once now, as a test. Each signature is verified with
--public-key.

You are asked for the PIN before each signature if the command has --pin env:NAME and that
variable is not set, or if it is pkcs11-tool without --pin. Other programs can ask on /dev/tty.`,
		Example: `  redflag keys new alice --keys ./alice
  redflag keys new token --public-key token.der --command \
      "pkcs11-tool --id 01 --pin env:PIN --sign --mechanism ECDSA --signature-format openssl"`,
		Args: cli.ExactArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var key signing.Key
			switch {
			case (file == "") != (command == ""):
				return cli.Usagef("--command and --public-key must be used together")
			case command != "":
				key, err = newCommandKey(Dir(cmd), args[0], file, command)
			default:
				WarnOnNodeHost(cmd)
				key, err = signing.NewKey(Dir(cmd), args[0], newKeyOptions(cmd))
			}
			if err != nil {
				return err
			}
			public := signing.PublicKeyPath(Dir(cmd), args[0])
			next := "  next, on the computer that has the cluster's signing keys, choose what this key may sign:\n" +
				"    one product: redflag keys delegate PRODUCT --public-key " + public + "\n" +
				"    patch sets:  redflag keys delegate patches --patch-sets-only --public-key " + public + "\n"
			if plain, _ := cmd.Flags().GetBool("plain-keys"); !plain || command != "" { // a key file without a passphrase should not sign everything
				next += "    everything:  redflag keys add targets --public-key " + public + "\n"
			}
			return cli.Printf(cmd, "created key %s; its public key is in %s\n%s", key.ID, public, next)
		},
	}
	cmd.Flags().StringVar(&command, "command", "", "external program that makes the signatures, with its arguments; it runs without a shell, but you can quote arguments that contain spaces")
	cmd.Flags().StringVar(&file, "public-key", "", "PEM or DER file with the public half of the key that the --command program signs with")
	addPlainKeysFlag(cmd)
	return cmd
}

func newCommandKey(dir, name, file, command string) (signing.Key, error) {
	public, err := readPublicKey(file)
	if err != nil {
		return signing.Key{}, err
	}
	words := shellwords.NewParser()
	argv, err := words.Parse(command)
	if err != nil || words.Position >= 0 { // it has stopped at a character such as | or >
		return signing.Key{}, cli.Usagef("--command must be a single program followed by its arguments\n  next: check for a missing closing quote, and put pipes and redirections into a script")
	}
	if len(argv) > 0 && filepath.Base(argv[0]) != argv[0] { // it will also sign in other directories
		if argv[0], err = filepath.Abs(argv[0]); err != nil {
			return signing.Key{}, err
		}
	}
	return signing.NewCommandKey(dir, name, public, argv)
}

func readPublicKey(file string) (crypto.PublicKey, error) {
	text, err := textfile.Read(file, textfile.MaxSize)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "cannot read the public key: %v", err)
	}
	return signing.ParsePublicKey(text)
}
