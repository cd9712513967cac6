package api

// KindUpdatePackage upgraded one operating system package to its newest version. Stored rollouts and commands can have
// this kind. Agents refuse it, and install patch sets instead.
const KindUpdatePackage Kind = "update_package"

// AnyLabel in AllowLabels allows a machine to choose any label. It appears only in stored tokens from before
// labels were restricted.
const AnyLabel = "*"
