packages:
  - packages/*
  - bench
  - examples
  - examples/nest
  - examples/pino-transport
  - examples/read-model
  - examples/webhooks

# Nothing of ours may need a compiler or a script at install. msgpackr-extract ships prebuilt binaries and falls back to
# JavaScript without them, so its install script is refused; esbuild, below tsx in the tests, comes built too.
allowBuilds:
  esbuild: false
  msgpackr-extract: false

# @types/cli-progress asks for any @types/node; two versions in one program would clash in their globals.
# Later versions of light-my-request, which fastify brings, want Node 22 for their cookies.
overrides:
  light-my-request: 6.6.0
  "@types/node": 20.19.43

saveExact: true
