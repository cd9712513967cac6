package api

import (
	"net/netip"
	"strings"
	"time"
	"unicode"
)

// Site is the machines behind one link, and what RedFlag has cost that link in the current billing period.
type Site struct {
	// Name is the label "site", or else the address of the network, or else the ID of the only machine.
	Name     string `json:"name"`
	Region   string `json:"region"`
	Machines int    `json:"machines"`
	Online   int    `json:"online"` // how many of the machines are online
	// Uncounted is the number of machines whose traffic is missing from the bill, and which no allowance holds
	// back: their agents must be updated, or have never polled.
	Uncounted int `json:"uncounted,omitempty"`
	// Nodes are inside the site. Their traffic over the link is part of the bill.
	Nodes []string  `json:"nodes,omitempty"`
	Lacks SiteLacks `json:"lacks"`
	// Conditions counts the machines by their conditions.
	Conditions map[ConditionCode]int `json:"conditions,omitempty"`

	// DownloadLimit and UploadLimit are the caps of the site at present.
	DownloadLimit Rate `json:"download_limit"`
	UploadLimit   Rate `json:"upload_limit"`
	// Rate is how fast downloads have crossed the link; missing before the first one.
	Rate Rate `json:"rate,omitempty"`
	// Copies is how often a file that all machines need is expected to cross the link; missing while they share one copy.
	Copies float64 `json:"copies,omitempty"`

	Bill Bill `json:"bill"`
	// Forecast is the expected Bill.Total at the end of the period.
	Forecast int64 `json:"forecast"`
	// MonthlyLimit is the allowance in bytes; missing for none. Reserve is the part of its rest that is kept for
	// polls, and Left the part that new downloads may use.
	MonthlyLimit int64 `json:"monthly_limit,omitempty"`
	Reserve      int64 `json:"reserve,omitempty"`
	Left         int64 `json:"left,omitempty"`
	// Margin is the last part of the allowance, in bytes. Once the bill reaches it, the allowance is low, and logs
	// and prefetches wait. Reserve is at most Margin.
	Margin int64 `json:"margin,omitempty"`
	// Waiting is the number of machines with a download that waits for the allowance.
	Waiting int `json:"waiting,omitempty"`
	// Warnings say what is wrong with the site, and what to do about it.
	Warnings []string `json:"warnings,omitempty"`
}

// SiteLacks counts the machines of a site by what they lack.
type SiteLacks struct {
	Versions int `json:"versions"` // an assigned version
	Updates  int `json:"updates"`  // any update of a package, by their last scan
	Security int `json:"security"` // a security update
	Unknown  int `json:"unknown"`  // a recent scan that has succeeded
}

// SiteDetail is a site with its machines and its history.
type SiteDetail struct {
	Site
	Agents []string `json:"agents"` // the IDs of the site's machines
	// Days has each day of the current period up to today, the first day first.
	Days []Bill `json:"days"`
	// Earlier has the earlier periods with traffic, the latest first.
	Earlier []Bill `json:"earlier"`
}

// Bill is what has crossed the link of a site in whole days of UTC. Until is exclusive.
type Bill struct {
	From    time.Time `json:"from"`  // the start of the first day
	Until   time.Time `json:"until"` // the end of the last day
	Traffic Traffic   `json:"traffic"`
	Total   int64     `json:"total"` // of Traffic, in both directions
	// Saved is how many more bytes would have crossed if each machine had fetched whole files for itself.
	Saved int64 `json:"saved"`
	// NoDelta says why no more was saved. A file counts once for each machine.
	NoDelta NoDelta `json:"no_delta,omitzero"`
}

// Traffic counts the bytes of IP packets by their purpose.
type Traffic struct {
	Payloads Flow `json:"payloads"`
	Packages Flow `json:"packages"`
	Images   Flow `json:"images"`
	// Polls includes logs, scans and signed metadata.
	Polls Flow `json:"polls"`
	// Cluster is all other traffic of the nodes inside the site.
	Cluster Flow `json:"cluster"`
}

// Flow counts the bytes into and out of a site.
type Flow struct {
	Down int64 `json:"down"` // bytes into the site
	Up   int64 `json:"up"`   // bytes out of the site
}

// The settings for the bill of a site.
const (
	SettingSiteMonthlyLimit SettingKey = "site.monthly_limit"
	SettingSiteBillingDay   SettingKey = "site.billing_day"
	SettingSiteByLabel      SettingKey = "site.by_label"
	SettingSiteNetworks     SettingKey = "site.networks"
)

const (
	unitOfNetworks = "networks, such as 192.168.1.0/24,192.168.2.0/24"
	maxNetworks    = 32
)

// SiteNetworks returns the value of SettingSiteNetworks.
func (s Settings) SiteNetworks() []netip.Prefix {
	networks, _ := parseNetworks(s.Get(SettingSiteNetworks)) // a value of a later version names none
	return networks
}

func checkNetworks(value string) error {
	_, err := parseNetworks(value)
	return err
}

func parseNetworks(value string) (networks []netip.Prefix, _ error) {
	for _, word := range strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) }) {
		network, err := netip.ParsePrefix(word)
		if err != nil || network.Bits() < 8 {
			return nil, Errorf(CodeInvalid, "%.60q is not a local network: write one such as 192.168.2.0/24", word)
		}
		if networks = append(networks, network.Masked()); len(networks) > maxNetworks {
			return nil, Errorf(CodeInvalid, "a site has at most %d networks", maxNetworks)
		}
	}
	return networks, nil
}
