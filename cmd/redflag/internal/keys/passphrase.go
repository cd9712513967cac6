package keys

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/durable"
	"redflag/internal/base/text"
	"redflag/internal/base/textfile"
	"redflag/trust/signing"
)

// passphraseEnv is the alternative to --passphrase-file. No flag takes the passphrase
// itself, because ps shows the arguments of every process.
const passphraseEnv = "REDFLAG_PASSPHRASE" //nolint:gosec // the name of a variable, not a passphrase

// maxPassphraseFile is the limit of --passphrase-file in bytes. Any file can serve as one, such as a photo.
const maxPassphraseFile = 64 << 20

// AddPassphraseFlags adds the flags that Options reads.
func AddPassphraseFlags(cmd *cobra.Command) { AddPassphraseFlagFor(cmd, signingKeys) }

const signingKeys = "the signing keys"

// AddPassphraseFlagFor adds the flag that Passphrase reads. of names what the passphrase protects.
func AddPassphraseFlagFor(cmd *cobra.Command, of string) {
	cmd.PersistentFlags().String("passphrase-file", "", "file with the passphrase of "+of+" (default: "+passphraseEnv+", or a prompt)")
}

// Options takes the passphrase from the flags, the environment or the terminal, but
// only if a key is encrypted.
func Options(cmd *cobra.Command) signing.Options {
	opts := signing.Options{Passphrase: func() (string, error) { return Passphrase(cmd, signingKeys, false) }}
	if isTyped(cmd) {
		opts.Again = func() (string, error) { return ask(cmd, "That passphrase is wrong. Try again: ") }
	}
	return opts
}

// isTyped reports whether the passphrase comes from the terminal.
func isTyped(cmd *cobra.Command) bool {
	path, _ := cmd.Flags().GetString("passphrase-file")
	return path == "" && os.Getenv(passphraseEnv) == "" && term.IsTerminal(int(os.Stdin.Fd()))
}

// newKeyOptions is Options for new keys: the terminal asks for the passphrase
// twice, and with --plain-keys there is none.
func newKeyOptions(cmd *cobra.Command) signing.Options {
	if plain, _ := cmd.Flags().GetBool("plain-keys"); plain {
		return signing.Options{}
	}
	return signing.Options{Passphrase: func() (string, error) { return Passphrase(cmd, signingKeys, true) }}
}

func addPlainKeysFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("plain-keys", false, "create keys without a passphrase, for tests and timers: anyone with a copy of the file can sign")
}

// Passphrase returns the passphrase from the flag, the environment or the terminal, which asks twice for a new one.
func Passphrase(cmd *cobra.Command, of string, twice bool) (string, error) {
	if path, _ := cmd.Flags().GetString("passphrase-file"); path != "" {
		return readPassphrase(cmd, path, twice)
	}
	if p := os.Getenv(passphraseEnv); p != "" {
		return p, nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return "", api.Errorf(api.CodeInvalid, "a passphrase is needed for %s, and standard input is not a terminal", of).
			WithHint("set %s, or pass --passphrase-file FILE", passphraseEnv)
	}
	for try := 1; ; try++ {
		phrase, err := askOnce(cmd, of, twice)
		if api.CodeOf(err) != api.CodeInvalid || try == typingTries {
			return phrase, err
		}
		cli.PrintWarning(cmd, err.Error())
	}
}

// typingTries is how often a person is asked for a passphrase that is empty, or differs from its repetition.
const typingTries = 3

// askOnce returns a CodeInvalid error for a slip of the fingers.
func askOnce(cmd *cobra.Command, of string, twice bool) (string, error) {
	first, err := ask(cmd, "Passphrase of "+of+": ")
	if err == nil && first == "" {
		err = api.Errorf(api.CodeInvalid, "the passphrase is empty")
	}
	if err != nil || !twice {
		return first, err
	}
	again, err := ask(cmd, "Repeat the passphrase: ")
	if err == nil && again != first {
		err = api.Errorf(api.CodeInvalid, "the two passphrases differ")
	}
	return first, err
}

// readPassphrase returns the bytes of a file undecoded, because older keys need them: see textfile.Passphrases.
func readPassphrase(cmd *cobra.Command, path string, isNew bool) (string, error) {
	b, err := durable.ReadFile(path, maxPassphraseFile)
	if err != nil {
		return "", api.Errorf(api.CodeInvalid, "cannot read the passphrase file: %v", err)
	}
	saved := strings.TrimRight(string(b), "\r\n")
	if typed := textfile.Passphrase(saved); isNew && typed != strings.TrimSpace(text.Printable(typed)) {
		cli.PrintWarning(cmd, "the passphrase file "+path+" has leading or trailing spaces, several lines, or bytes that are not printable UTF-8. These are part of the passphrase, so you may be unable to type it at a prompt. Do not lose the file.")
	}
	return saved, nil
}

func ask(cmd *cobra.Command, prompt string) (string, error) {
	cli.EraseBar(cmd.ErrOrStderr())
	fmt.Fprint(cmd.ErrOrStderr(), prompt)
	b, err := term.ReadPassword(int(os.Stdin.Fd()))
	fmt.Fprintln(cmd.ErrOrStderr())
	if err != nil {
		return "", errors.Join(errors.New("cannot read the passphrase"), err)
	}
	return string(b), nil
}
