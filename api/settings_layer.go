package api

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// LayerKind is a kind of settings layer.
type LayerKind string

// The kinds of layer, from the widest to the narrowest. The narrowest layer that
// sets a key wins.
const (
	LayerCluster LayerKind = "cluster"
	LayerRegion  LayerKind = "region"
	LayerLabel   LayerKind = "label"
	LayerAgent   LayerKind = "agent"
	LayerNode    LayerKind = "node"
)

// SettingsLayer is where a value is set. Its text form is "cluster", "region:NAME",
// "label:KEY=VALUE[,KEY=VALUE…]", "agent:ID" or "node:ID". The zero value is the
// cluster layer.
type SettingsLayer struct {
	Kind   LayerKind
	Name   string            // of the region, the agent or the node
	Labels map[string]string // of a label layer; all must match
}

// ParseSettingsLayer parses the text form of a layer.
func ParseSettingsLayer(s string) (SettingsLayer, error) {
	kind, name, _ := strings.Cut(s, ":")
	l := SettingsLayer{Kind: LayerKind(kind), Name: name}
	switch l.Kind {
	case "", LayerCluster:
		l.Kind = LayerCluster
	case LayerLabel:
		l.Name, l.Labels = "", map[string]string{}
		for term := range strings.SplitSeq(name, ",") {
			k, v, ok := strings.Cut(term, "=")
			if !ok {
				return l, badLayer(s)
			}
			if have, twice := l.Labels[k]; twice && have != v {
				return l, Errorf(CodeInvalid, "no agent has two values of the label %s, such as %s and %s", k, have, v).
					WithHint("change the setting separately for each value of the label")
			}
			l.Labels[k] = v
		}
	case LayerRegion, LayerAgent, LayerNode:
	default:
		return l, badLayer(s)
	}
	return l, l.validate(s)
}

func (l SettingsLayer) validate(s string) error {
	switch l.Kind {
	case LayerCluster:
		if l.Name != "" {
			return badLayer(s)
		}
		return nil
	case LayerLabel:
		return CheckLabels(l.Labels)
	default:
		return CheckID(string(l.Kind), l.Name)
	}
}

func badLayer(s string) error {
	return Errorf(CodeInvalid, "settings layer %.200q is not understood", s).
		WithHint("use cluster, region:NAME, label:KEY=VALUE, agent:ID or node:ID")
}

// String returns the text form. It is the same for equal layers.
func (l SettingsLayer) String() string {
	switch l.Kind {
	case "", LayerCluster:
		return string(LayerCluster)
	case LayerLabel:
		var terms []string
		for _, k := range slices.Sorted(maps.Keys(l.Labels)) {
			terms = append(terms, k+"="+l.Labels[k])
		}
		return "label:" + strings.Join(terms, ",")
	default:
		return string(l.Kind) + ":" + l.Name
	}
}

// MarshalText implements encoding.TextMarshaler.
func (l SettingsLayer) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (l *SettingsLayer) UnmarshalText(b []byte) (err error) {
	*l, err = ParseSettingsLayer(string(b))
	return err
}

// CheckLayer returns a CodeInvalid error if the setting cannot be set on the layer,
// because of its scope.
func (s SettingSpec) CheckLayer(l SettingsLayer) error {
	ok := false
	switch l.Kind {
	case "", LayerCluster:
		ok = true
	case LayerRegion:
		ok = s.Scope != ScopeCluster
	case LayerNode:
		ok = s.Scope == ScopeNode || s.Scope == ScopeEvery
	case LayerLabel, LayerAgent:
		ok = s.Scope == ScopeAgent || s.Scope == ScopeEvery
	}
	if ok {
		return nil
	}
	return Errorf(CodeInvalid, "setting %s cannot be set for %s", s.Key, l).
		WithHint("its scope is %s: %s", s.Scope, s.Description)
}

// SettingsTarget is a node or an agent for which settings are resolved.
type SettingsTarget struct {
	Region string
	Labels map[string]string
	Agent  string // empty for a node
	Node   string // empty for an agent
}

// Target returns the agent as a target for settings.
func (a *Agent) Target() SettingsTarget {
	return SettingsTarget{Region: a.Region, Labels: a.Labels, Agent: a.ID}
}

// Covers reports whether the layer applies to t.
func (l SettingsLayer) Covers(t SettingsTarget) bool {
	switch l.Kind {
	case "", LayerCluster:
		return true
	case LayerRegion:
		return l.Name == t.Region
	case LayerAgent:
		return t.Agent != "" && l.Name == t.Agent
	case LayerNode:
		return t.Node != "" && l.Name == t.Node
	case LayerLabel:
		if t.Agent == "" {
			return false
		}
		for k, v := range l.Labels {
			if t.Labels[k] != v {
				return false
			}
		}
		return true
	default:
		return false
	}
}

// SettingValue is a value that is set on one layer, with its origin.
type SettingValue struct {
	Layer   SettingsLayer `json:"layer"`
	Key     SettingKey    `json:"key"`
	Value   string        `json:"value"`            // the value, as text
	By      string        `json:"by,omitempty"`     // who set it
	At      time.Time     `json:"at,omitzero"`      // when it was set
	Expires time.Time     `json:"expires,omitzero"` // zero for never
	Change  uint64        `json:"change,omitempty"` // number of the change that set it
}

// SettingExplained is the effective value of a key for one target, and where it
// comes from.
type SettingExplained struct {
	Key   SettingKey `json:"key"`
	Value string     `json:"value"` // the effective value
	// Default reports whether no layer sets the key.
	Default bool `json:"default"`
	// Layers holds the values that apply to the target. The last one wins, but freezes add up: Value
	// joins those after the last that names no day.
	Layers []SettingValue `json:"layers"`
}

// SettingsChange sets keys on one layer. An empty value removes the key from the
// layer, so that the next wider layer or the default applies.
type SettingsChange struct {
	Values map[SettingKey]string `json:"values"` // the new values by key; an empty one removes its key
	Layer  SettingsLayer         `json:"layer"`
	// For is how long the values apply; zero means permanently.
	For Duration `json:"for,omitempty"`
	// IfVersion refuses the change if the settings have another version in the
	// meantime; zero accepts any. The header If-Match does the same.
	IfVersion uint64 `json:"if_version,omitempty"`
}

// The range of SettingsChange.For.
const (
	minSettingsFor = time.Second
	maxSettingsFor = 366 * 24 * time.Hour
)

// Validate returns a CodeInvalid error if any of the changes is not possible.
func (c *SettingsChange) Validate() error {
	if len(c.Values) == 0 {
		return Errorf(CodeInvalid, "no setting is given").WithHint("redflag settings set KEY=VALUE")
	}
	if d := time.Duration(c.For); d != 0 && (d < minSettingsFor || d > maxSettingsFor) {
		return Errorf(CodeInvalid, "a duration of %s is out of range for a temporary change", d).WithHint("use 1s to 8784h")
	}
	for k, v := range c.Values {
		spec, ok := Spec(k)
		if ok && v == "" {
			continue
		}
		if err := CheckSetting(k, v); err != nil {
			return err
		}
		if err := spec.CheckLayer(c.Layer); err != nil {
			return err
		}
	}
	return nil
}

// SettingEdit is the change of one key.
type SettingEdit struct {
	Key        SettingKey `json:"key" cbor:"1,keyasint"`
	Old        string     `json:"old" cbor:"2,keyasint,omitempty"`                 // empty if it was not set
	New        string     `json:"new" cbor:"3,keyasint,omitempty"`                 // the new value; empty if it was removed
	OldExpires time.Time  `json:"old_expires,omitzero" cbor:"4,keyasint,omitzero"` // when the old value was to expire
	Expires    time.Time  `json:"expires,omitzero" cbor:"5,keyasint,omitzero"`     // when the new value expires
}

// SettingsRecord is an entry of the history of settings.
type SettingsRecord struct {
	Change        uint64        `json:"change" cbor:"1,keyasint"`  // counts from 1
	Version       uint64        `json:"version" cbor:"2,keyasint"` // the version of the settings after the change
	At            time.Time     `json:"at" cbor:"3,keyasint"`      // when the change was made
	By            string        `json:"by" cbor:"4,keyasint"`      // who made the change
	Layer         string        `json:"layer" cbor:"5,keyasint"`   // the layer that was changed
	Edits         []SettingEdit `json:"edits" cbor:"6,keyasint"`
	CorrelationID string        `json:"correlation_id,omitempty" cbor:"7,keyasint,omitempty"`
	Undoes        uint64        `json:"undoes,omitempty" cbor:"8,keyasint,omitempty"`    // the change that this one undoes
	UndoneBy      uint64        `json:"undone_by,omitempty" cbor:"9,keyasint,omitempty"` // the change that has undone this one
}

// String returns the edits in one line.
func (r SettingsRecord) String() string {
	parts := make([]string, len(r.Edits))
	for i, e := range r.Edits {
		parts[i] = fmt.Sprintf("%s: %s → %s", e.Key, orUnset(valueWords(e.Key, e.Old)), orUnset(valueWords(e.Key, e.New)))
	}
	return strings.Join(parts, ", ")
}

func orUnset(v string) string {
	if v == "" {
		return "unset"
	}
	return v
}

// SettingsView is the answer to a request for settings. Specs describes every setting, so
// that callers need no list of their own. Values contains the layer of the cluster or, with
// ?agent=ID or ?node=ID, the effective values of that agent or node.
type SettingsView struct {
	Settings
	Layers []SettingValue `json:"layers"`
	Specs  []SettingSpec  `json:"specs"`
}
