package signing

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/term"
)

// A signing program cannot ask for a PIN on its standard input and output, which carry the hash and the signature. So
// the PIN is asked for here. It goes into the program's environment, because ps shows arguments to every user.

// pinVariable has the PIN for a pkcs11-tool whose arguments name none.
const pinVariable = "REDFLAG_PIN"

// pinSource returns the variable from which a program takes its PIN, or "", and the further arguments that it needs for that.
func pinSource(argv []string) (variable string, more []string) {
	for i, arg := range argv {
		value, given := strings.CutPrefix(arg, "--pin=")
		if i > 0 && (argv[i-1] == "--pin" || argv[i-1] == "-p") {
			value, given = arg, true
		}
		if name, ok := strings.CutPrefix(value, "env:"); ok && given {
			return name, nil
		}
	}
	hasPIN := slices.ContainsFunc(argv, func(arg string) bool { return strings.HasPrefix(arg, "--pin") || strings.HasPrefix(arg, "-p") })
	if hasPIN || strings.TrimSuffix(filepath.Base(argv[0]), ".exe") != "pkcs11-tool" {
		return "", nil
	}
	return pinVariable, []string{"--pin", "env:" + pinVariable}
}

// withPIN returns the arguments and the environment for a program, and calls ask if it lacks a PIN. An empty answer
// changes neither, for a reader with a keypad of its own.
func withPIN(argv []string, ask func() (string, error)) (args, env []string, err error) {
	variable, more := pinSource(argv)
	pin := os.Getenv(variable)
	if variable != "" && pin == "" {
		pin, err = ask()
	}
	if err != nil || pin == "" {
		return argv[1:], os.Environ(), err
	}
	return slices.Concat(argv[1:], more), append(os.Environ(), variable+"="+pin), nil
}

// askPIN reads the key's PIN from the terminal. It returns "" if there is no terminal.
func (s *commandSigner) askPIN() (string, error) {
	input := int(os.Stdin.Fd())
	if !term.IsTerminal(input) {
		return "", nil
	}
	fmt.Fprintf(os.Stderr, "PIN of the key %s: ", s.name)
	pin, err := term.ReadPassword(input)
	fmt.Fprintln(os.Stderr)
	if err != nil {
		return "", fmt.Errorf("read the PIN of key %s: %w", s.name, err)
	}
	return string(pin), nil
}
