package apt

import (
	"context"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"redflag/agent/fetch/local"
	"redflag/api"
	"redflag/internal/base/durable"
	"redflag/internal/deltas/deltaproto"
	"redflag/internal/distro/sources"
)

// optionOtherLists is the list in apt's configuration with further directories in which the machine has lists.
const optionOtherLists = "RedFlag::Other-Lists"

// helper unpacks a list in any form in which apt keeps it.
const helper = "/usr/lib/apt/apt-helper"

// earlier finds the lists and indexes that the machine has already. apt gives a file the same name in each directory.
type earlier struct{ dirs []string }

func newEarlier(config Message) earlier {
	return earlier{append(config.options(optionOtherLists+"::"), config.path("Dir", "Dir::State", "Dir::State::lists"))}
}

// keptIndex is an index that the machine has.
type keptIndex struct {
	text []byte
	path string
}

func (k *keptIndex) content() api.Content {
	return api.Content{SHA256: deltaproto.SumOf(k.text), Size: int64(len(k.text))}
}

// index returns the machine's version of the index that apt saves as file: the wanted one if it has that, or else the
// newest. It has no text if there is none.
func (e earlier) index(file string, wanted api.Content) (best keptIndex) {
	for _, dir := range e.dirs {
		path := filepath.Join(dir, filepath.Base(file))
		text, err := durable.ReadFile(path, api.SmallContent)
		found := keptIndex{text, path}
		if err == nil && found.content().SHA256 == wanted.SHA256 {
			return found
		}
		if err == nil && (best.text == nil || modified(path).After(modified(best.path))) {
			best = found
		}
	}
	return best
}

// list is a list of packages as an index names it.
type list struct {
	plain, packed api.Content
	date          time.Time // of the index
	file          string    // in which the machine has it, in any form
}

// listOf describes the list that apt saves as file, by the index in dir. form is the suffix of the packed list.
func listOf(dir, file, form string) (l list, ok bool) {
	file = filepath.Join(dir, strings.TrimSuffix(filepath.Base(file), form))
	kept, index := findList(file)
	release, err := readRelease(index)
	if err != nil {
		return l, false
	}
	name, err := url.PathUnescape(strings.ReplaceAll(strings.TrimPrefix(file, prefixOf(index)), "_", "/"))
	l = list{plain: release.File(name), packed: release.File(name + form), date: release.Date, file: kept}
	kind := path.Base(name)
	return l, err == nil && (kind == "Packages" || strings.HasPrefix(kind, "Translation-")) &&
		l.plain.Validate() == nil && l.plain.Size <= deltaproto.MaxList
}

// prefixOf returns how the paths of an index's lists begin.
func prefixOf(index string) string {
	return strings.TrimSuffix(strings.TrimSuffix(index, "Release"), "In")
}

// wantedList describes the list that apt requests as content. Its index is new and still in the same directory as the
// download, or was unchanged.
func wantedList(file string, c api.Content) (l list, form string, ok bool) {
	if form = filepath.Ext(file); !sources.IsListForm(form) {
		form = ""
	}
	partial := filepath.Dir(file)
	for _, dir := range []string{partial, filepath.Dir(partial)} {
		if l, ok = listOf(dir, file, form); ok && l.packed.SHA256 == c.SHA256 {
			l.packed = c
			return l, form, true
		}
	}
	return list{}, "", false
}

// lists returns the machine's versions of a list, the most useful first: the wanted one, and then the newest.
func (e earlier) lists(file, form string, wanted api.Content) (all []list) {
	for _, dir := range e.dirs {
		if l, ok := listOf(dir, file, form); ok && l.file != "" {
			all = append(all, l)
		}
	}
	slices.SortStableFunc(all, func(a, b list) int { return b.date.Compare(a.date) })
	if i := slices.IndexFunc(all, func(l list) bool { return l.plain.SHA256 == wanted.SHA256 }); i > 0 {
		all[0], all[i] = all[i], all[0]
	}
	return all
}

// give passes the machine's list to the agent, which refuses it unless it is what its index says.
func (l *list) give(ctx context.Context, agent *local.Agent) error {
	if err := agent.GiveLink(ctx, l.plain, l.file); err == nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, helper, "cat-file", l.file)
	plain, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = agent.Give(ctx, l.plain, io.LimitReader(plain, l.plain.Size), modified(l.file))
	cancel()
	_ = cmd.Wait() // the agent has checked its output
	return err
}

// modified returns the time that a file had at its origin, or zero.
func modified(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}
