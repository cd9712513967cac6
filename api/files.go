package api

// Files are the files of a version, for a stick or a bundle.
type Files struct {
	// Machines is the number of machines that they are for; 0 for any.
	Machines int `json:"machines,omitempty"`
	// Payloads are downloaded at /v1/payloads, and Contents at /v1/mirror/contents: lists, packages, and the parts of
	// images. A manifest comes before the parts that it names.
	Payloads []Content `json:"payloads"`
	Contents []Content `json:"contents"`
	// LeftOut says which packages and images are missing, and why.
	LeftOut []string `json:"left_out,omitempty"`
}
