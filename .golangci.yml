version: "2"
linters:
  default: none
  enable:
    - asciicheck
    - bidichk
    - bodyclose
    - contextcheck
    - copyloopvar
    - depguard
    - dupword
    - durationcheck
    - errcheck
    - errname
    - errorlint
    - exhaustive
    - fatcontext
    - forbidigo
    - gosec
    - govet
    - ineffassign
    - makezero
    - misspell
    - modernize
    - nilerr
    - noctx
    - nolintlint
    - predeclared
    - promlinter
    - revive
    - staticcheck
    - testableexamples
    - thelper
    - unconvert
    - unused
    - usestdlibvars
    - usetesting
    - wastedassign
  settings:
    exhaustive:
      default-signifies-exhaustive: true
    errcheck:
      exclude-functions:
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - fmt.Fprintf
        - fmt.Fprintln
        - fmt.Fprint
    gosec:
      excludes:
        - G115 # conversions are bounded where they are made; the check cannot see it
        - G204 # an update agent runs the commands that signed payloads name
        - G304 # paths come from the operator's own flags
        - G703 # and those from outside are checked to be plain names first
        - G404 # math/rand spreads load; secrets come from crypto/rand
        - G301 # installed payloads must be readable by the services that run them
        - G302
        - G306
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^time\.(Now|Since|Until|Sleep|After|Tick|NewTimer|NewTicker)$
          msg: the state machine has no clock; time travels in the entry
        - pattern: ^rand\..*$
          msg: the state machine has no random source; random values travel in the entry
    depguard:
      rules:
        api:
          files: ["**/api/*.go", "!$test"]
          allow: ["$gostd"]
          list-mode: strict
        leaves:
          files: ["**/ratelimit/*.go", "**/telemetry/*.go", "**/trust/*.go", "**/trust/pki/*.go", "**/trust/online/*.go", "**/consensus/state/*.go", "**/backoff/*.go"]
          deny:
            - { pkg: redflag/node, desc: "imports run down" }
            - { pkg: redflag/agent, desc: "imports run down" }
            - { pkg: redflag/p2p, desc: "imports run down" }
            - { pkg: redflag/regions, desc: "imports run down" }
            - { pkg: redflag/trust/signing, desc: "offline keys stay on the operator's machine" }
        state:
          files: ["**/consensus/state/*.go", "!$test"]
          deny:
            - { pkg: github.com/hashicorp, desc: "the state machine knows neither raft nor a logger" }
            - { pkg: redflag/internal/base/telemetry, desc: "the state machine does not log" }
        consensus:
          files: ["**/consensus/*.go"]
          deny:
            - { pkg: redflag/node, desc: "imports run down" }
            - { pkg: redflag/agent, desc: "imports run down" }
            - { pkg: redflag/p2p, desc: "siblings do not meet" }
            - { pkg: net/http, desc: "consensus knows no HTTP" }
        p2p:
          files: ["**/p2p/*.go"]
          deny:
            - { pkg: redflag/node, desc: "imports run down" }
            - { pkg: redflag/agent, desc: "imports run down" }
            - { pkg: redflag/consensus, desc: "siblings do not meet" }
            - { pkg: redflag/trust, desc: "p2p does not decide what may be installed" }
        agent:
          files: ["**/agent/*.go", "**/agent/**/*.go"]
          deny:
            - { pkg: redflag/node, desc: "agent and node meet in api" }
            - { pkg: redflag/consensus, desc: "agent and node meet in api" }
            - { pkg: redflag/trust/signing, desc: "offline keys stay on the operator's machine" }
        agent-parts:
          files: ["**/agent/*/*.go", "**/agent/*/*/*.go"]
          deny:
            - { pkg: redflag/agent$, desc: "imports run down: agent composes its parts" }
        agent-leaves:
          files: ["**/agent/{journal,nodes,identity,versions,install,system,yield,process}/*.go", "!$test"]
          deny:
            - { pkg: redflag/agent/execute, desc: "imports run down" }
            - { pkg: redflag/agent/fetch/swarm, desc: "imports run down" }
        dashboard:
          files: ["**/node/dashboard/*.go", "!$test"]
          deny:
            - { pkg: redflag, desc: "the pages ask the operator API, as everybody does" }
        node:
          files: ["**/node/*.go", "**/node/**/*.go"]
          deny:
            - { pkg: redflag/agent, desc: "agent and node meet in api" }
            - { pkg: redflag/trust/signing, desc: "offline keys stay on the operator's machine" }
    revive:
      rules:
        - name: exported
        - name: package-comments
        - name: var-naming
        - name: error-strings
        - name: receiver-naming
        - name: context-as-argument
        - name: blank-imports
        - name: increment-decrement
        - name: indent-error-flow
        - name: superfluous-else
        - name: unreachable-code
        - name: redefines-builtin-id
  exclusions:
    generated: lax
    rules:
      - path-except: consensus/state/
        linters: [forbidigo]
      - path: cmd/redflag/ # cobra carries the context in the command
        linters: [contextcheck]
      - path: (_test\.go|e2e/harness/)
        linters: [gosec, noctx, forbidigo, errcheck]
formatters:
  enable:
    - gofumpt
    - goimports
  settings:
    goimports:
      local-prefixes: [redflag]
    gofumpt:
      module-path: redflag
