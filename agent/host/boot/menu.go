package boot

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	maxConfig = 1 << 20 // bytes of a file of GRUB
	maxDepth  = 8       // of submenus
)

// entry is an item of GRUB's menu.
type entry struct {
	Title string `json:"title"`
	ID    string `json:"id"`
	// Unrestricted says that the entry boots without GRUB's password.
	Unrestricted bool     `json:"unrestricted,omitempty"`
	Commands     []string `json:"commands"`
	// Copied says that dirOwn has copies of the entry's files. In a stored hold they may be hard links.
	Copied bool `json:"linked,omitempty"`

	children []entry // of a submenu
}

// menu is what grub-mkconfig has written.
type menu struct {
	entries     []entry
	choice      string // the value of GRUB's variable "default"
	readsCustom bool
}

var (
	opening    = regexp.MustCompile(`^(menuentry|submenu)\s+('[^']*'|"[^"]*"|\S+)(.*)$`)
	idOption   = regexp.MustCompile(`(?:\$menuentry_id_option|--id)[ =]+(\S+)`)
	setDefault = regexp.MustCompile(`^(?:set\s+)?default=(.*)$`)
	kernelPath = regexp.MustCompile(`^(?:/boot)?/vmlinu[xz]-(\w[\w.+~-]*)$`)
)

// parseMenu reads a configuration that has one command on each line, as generated ones do.
func parseMenu(text string) menu {
	p := parser{rest: text}
	entries := p.block(0)
	p.menu.entries = entries
	return p.menu
}

type parser struct {
	rest string
	menu menu
}

func (p *parser) line() (line string) {
	line, p.rest, _ = strings.Cut(p.rest, "\n")
	return strings.TrimSpace(line)
}

// block reads the entries of the menu, or of a submenu.
func (p *parser) block(depth int) (entries []entry) {
	for p.rest != "" {
		line := p.line()
		switch m := opening.FindStringSubmatch(line); {
		case m != nil:
			entries = append(entries, p.entry(m[1], m[2], m[3], depth))
		case depth == 0:
			p.setting(line)
		case line == "}":
			return entries
		}
	}
	return entries
}

func (p *parser) setting(line string) {
	if m := setDefault.FindStringSubmatch(line); m != nil {
		p.menu.choice = unquote(m[1])
	}
	if strings.HasPrefix(line, "source ") && strings.HasSuffix(line, "/custom.cfg") {
		p.menu.readsCustom = true
	}
}

func (p *parser) entry(kind, title, options string, depth int) entry {
	e := entry{Title: unquote(title), Unrestricted: strings.Contains(options, "--unrestricted")}
	if m := idOption.FindStringSubmatch(options); m != nil {
		e.ID = unquote(m[1])
	}
	switch {
	case strings.HasSuffix(options, "}"): // written by hand, on one line
	case kind == "submenu" && depth < maxDepth:
		e.children = p.block(depth + 1)
	default:
		e.Commands = p.commands()
	}
	return e
}

// commands reads up to the end of an entry. It returns nil if the file ends first.
func (p *parser) commands() (all []string) {
	for p.rest != "" {
		line := p.line()
		if line == "}" {
			return all
		}
		if line != "" {
			all = append(all, line)
		}
	}
	return nil
}

func unquote(s string) string { return strings.Trim(s, `'"`) }

// choose returns the entry that a value of "default" names. Like GRUB, it takes the first one for an unknown name.
func choose(entries []entry, choice string) (e entry, known bool) {
	name, rest, nested := strings.Cut(choice, ">")
	for i, e := range entries {
		if name != strconv.Itoa(i) && name != e.Title && name != e.ID {
			continue
		}
		if nested && e.children != nil {
			return choose(e.children, rest)
		}
		return e, true
	}
	if e, ok := find(entries, func(e entry) bool { return e.Title == choice }); ok { // grub-mkconfig adds the submenu to a bare title
		return e, true
	}
	if len(entries) == 0 {
		return entry{}, false
	}
	return entries[0], false
}

// find returns the first entry that matches, also in submenus.
func find(entries []entry, matches func(entry) bool) (entry, bool) {
	for _, e := range entries {
		if matches(e) {
			return e, true
		}
		if child, ok := find(e.children, matches); ok {
			return child, true
		}
	}
	return entry{}, false
}

// arguments returns the arguments of each call of a command.
func (e entry) arguments(command string) (calls [][]string) {
	for _, line := range e.Commands {
		if words := strings.Fields(line); len(words) > 1 && words[0] == command {
			calls = append(calls, words[1:])
		}
	}
	return calls
}

// release returns the release of the entry's kernel, or "" unless this is a plain, generated entry of this system.
func (e entry) release() string {
	calls := e.arguments("linux")
	if len(calls) != 1 || !strings.HasPrefix(e.ID, "gnulinux-") || strings.Contains(e.ID, "-recovery-") {
		return ""
	}
	if m := kernelPath.FindStringSubmatch(calls[0][0]); m != nil {
		return m[1]
	}
	return ""
}

// imageOf returns the name in /boot of any release's kernel. It begins with vmlinuz or vmlinux, as the entry's does.
func (e entry) imageOf(release string) string {
	return strings.TrimSuffix(e.files()[0], e.release()) + release
}

// files returns the names in /boot of the kernel, and then of its initramfs if it has one. The entry must have a release.
func (e entry) files() []string {
	names := []string{path.Base(e.arguments("linux")[0][0])}
	release := e.release()
	for _, file := range slices.Concat(e.arguments("initrd")...) {
		if name := path.Base(file); strings.Contains(name, release) { // the others have microcode
			names = append(names, name)
		}
	}
	return names
}
