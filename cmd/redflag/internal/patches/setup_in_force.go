package patches

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"redflag/api"
	"redflag/cmd/redflag/internal/cli"
	"redflag/internal/base/configfile"
	"redflag/internal/base/textfile"
	"redflag/policy"
	"redflag/trust/signing"
)

// usualPolicy is the name of the policy that the setup creates.
const usualPolicy = "monthly"

// offeredPolicy is a policy that the setup starts from.
type offeredPolicy struct {
	file   string // without a directory
	text   string
	values config
	origin string       // says where the text comes from
	signed *shownPolicy // nil for a file on this computer
}

func newOffer(file, text, origin string) (*offeredPolicy, error) {
	o := &offeredPolicy{file: file, text: text, values: config{}, origin: origin}
	return o, about(file, configfile.Decode([]byte(text), &o.values))
}

func (o *offeredPolicy) name() string {
	if name := o.values.text("name"); name != "" {
		return name
	}
	return strings.TrimSuffix(o.file, filepath.Ext(o.file))
}

// staged returns the policy's name in the stage.
func (o *offeredPolicy) staged() string {
	if o.file == stagedPolicy {
		return stagedPolicy
	}
	return stagedPolicies + "/" + o.file
}

// patchDayOf returns the policy that the setup asks about: its own, or else the first for all packages of all machines,
// which a second one would only undermine. It is nil if there is none.
func patchDayOf(all []*offeredPolicy) *offeredPolicy {
	isUsual := func(o *offeredPolicy) bool { return o.file == stagedPolicy || o.name() == usualPolicy }
	isGeneral := func(o *offeredPolicy) bool {
		return o.values.text("only") == "" && isOneOf(o.values.text("to"), "", "all")
	}
	for _, fits := range []func(*offeredPolicy) bool{isUsual, isGeneral} {
		if i := slices.IndexFunc(all, fits); i >= 0 {
			return all[i]
		}
	}
	return nil
}

// joined returns first, and those of more that have a name and a file of their own.
func joined(first, more []*offeredPolicy) []*offeredPolicy {
	for _, m := range more {
		if !slices.ContainsFunc(first, func(o *offeredPolicy) bool { return o.file == m.file || o.name() == m.name() }) {
			first = append(first, m)
		}
	}
	return first
}

// readOffers reads the policies in files and directories, which need not exist.
func readOffers(paths ...string) (all []*offeredPolicy, _ error) {
	paths = slices.DeleteFunc(paths, func(path string) bool {
		_, err := os.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	})
	files, err := policyFiles(paths)
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		text, err := textfile.Read(file, textfile.MaxSize)
		if err != nil {
			return nil, cli.Usagef("%w\n  next: let everybody read that file, as the timer needs it", err)
		}
		o, err := newOffer(filepath.Base(file), string(text), "from "+file)
		if err != nil {
			return nil, err
		}
		all = append(all, o)
	}
	return all, nil
}

// localOffers returns the policies on this computer. Those of the place that the setup will write to come first.
func (st stage) localOffers() ([]*offeredPolicy, error) {
	staged, err := readOffers(st.path(stagedPolicy), st.path(stagedPolicies))
	if err != nil || !st.local && len(staged) > 0 {
		return staged, err
	}
	installed, err := readOffers(policyDir)
	if err != nil || patchDayOf(installed) != nil {
		return installed, err
	}
	return joined(installed, staged), nil // what an interrupted setup has left
}

// reportedPolicies returns the policies that the cluster knows, each verified or with its doubt.
func (s *setup) reportedPolicies(ctx context.Context, repo *signing.Repository) (all []*shownPolicy, _ error) {
	var listed []api.PolicyStatus
	if err := s.get(ctx, "/v1/policies", &listed); err != nil {
		return nil, err
	}
	for _, status := range listed {
		p := &shownPolicy{PolicyStatus: status}
		if _, pending := policy.FirstRun(&status, status.LastRun); pending {
			continue
		}
		if status.Computer != "" {
			var err error
			p, err = fetchPolicy(ctx, s.client, status.Name)
			if err != nil {
				return nil, err
			}
		}
		_ = p.verify(repo) // p has the doubt
		all = append(all, p)
	}
	return all, nil
}

// signedOffers returns the verified policies of the timer that has the patch day. The signatures say which timer that is.
func signedOffers(reported []*shownPolicy) (all []*offeredPolicy) {
	for _, p := range reported {
		if !p.Verified || !hasPolicyName(p.Text.File) {
			continue
		}
		o, err := newOffer(p.Text.File, p.Text.Text, "from the cluster: verified, "+signedWords(p.Text))
		if err == nil && o.name() == p.Name {
			o.signed = p
			all = append(all, o)
		}
	}
	main := patchDayOf(all)
	return slices.DeleteFunc(all, func(o *offeredPolicy) bool {
		return main == nil || !slices.Equal(o.signed.signers, main.signed.signers)
	})
}

// offersOf returns the policies for the timer. A file on this computer wins over what a node shows.
func offersOf(local []*offeredPolicy, reported []*shownPolicy) []*offeredPolicy {
	if patchDayOf(local) != nil {
		return local
	}
	return joined(local, signedOffers(reported))
}

// showOffers prints the policies that the setup starts from, and what it does not take over.
func (s *setup) showOffers(offers []*offeredPolicy, reported []*shownPolicy) {
	for _, o := range offers {
		s.sayf("The setup keeps the policy %s, and changes only what you answer. It is %s:", o.name(), o.origin)
		printPolicyText(s.cmd.OutOrStdout(), o.text)
		if o.signed != nil {
			cli.PrintLines(s.cmd.OutOrStdout(), notesOn(o.signed.Text))
		}
		files := strings.Trim(o.values.text("keyring")+","+o.values.text("source-urls"), ",")
		if moves := o.signed != nil || !s.stage.local; moves && files != "" {
			cli.Warn(s.cmd, "the policy "+o.name()+" needs files that the setup does not copy: "+files, "put them on the timer's computer; a relative path begins at "+policyDir)
		}
	}
	for _, p := range reported {
		s.compareWithOffers(p, offers)
	}
}

// compareWithOffers says how a policy in force differs from what the setup will write.
func (s *setup) compareWithOffers(p *shownPolicy, offers []*offeredPolicy) {
	i := slices.IndexFunc(offers, func(o *offeredPolicy) bool { return o.name() == p.Name })
	read := "read it with redflag policies show " + p.Name
	switch {
	case i < 0 && !p.Verified:
		cli.Warn(s.cmd, "the setup cannot take over the policy "+p.Name+", so its exclusions and its dates are not among the defaults: "+p.Doubt,
			"to keep it, stop here with Ctrl-C, copy "+p.File+" from its timer's computer into "+policyDir+", and repeat the setup")
	case i < 0:
		s.sayf("The policy %s is not among this timer's files, and stays with its timer (%s).", p.Name, p.Timer())
	case p.Verified && !p.Text.Redacted && p.Text.Text != offers[i].text:
		cli.Warn(s.cmd, "the policy "+p.Name+" that is in force differs from this computer's file, which the setup keeps", read+", and carry over what the file lacks")
	}
	if i >= 0 && p.Pause != nil {
		s.sayf("The policy %s is %s, and stays paused. To patch again: redflag policies resume %s", p.Name, p.Pause, p.Name)
	}
}

// writeOffers replaces the policies in the stage.
func (st stage) writeOffers(offers []*offeredPolicy) error {
	var names []string
	for _, o := range offers {
		if err := os.MkdirAll(filepath.Dir(st.path(o.staged())), 0o700); err != nil {
			return err
		}
		if err := st.write(o.staged(), []byte(o.text)); err != nil {
			return err
		}
		names = append(names, o.staged())
	}
	left, _ := fs.Glob(os.DirFS(st.dir), stagedPolicies+"/*") // the pattern is valid
	for _, name := range append(left, stagedPolicy) {
		if isStale := st.local && !slices.Contains(names, name); !isStale {
			continue
		}
		if err := os.RemoveAll(st.path(name)); err != nil { // the operator has deleted it since an interrupted setup
			return err
		}
	}
	return nil
}
