// The commands in the source that no test takes from their own message. Do not add to `UNTESTED` if a test can cause the trouble.

/** Help texts, names of commands that were run earlier or elsewhere, and the code that builds advice. */
export const NOT_ADVICE = [
  'cluster/client/fill-options.ts: secret create',
  'cluster/client/fill-options.ts: token create',
  'cluster/net/proofs.ts: cluster secure',
  'cluster/security/token.ts: scram',
  'cluster/security/token.ts: token create',
  'command/cluster/serve.ts: cluster secure',
  'command/on-call/scheduled.ts: scheduled list',
  'command/options/hints.ts: verify',
  'command/records/ingest.ts: ingest',
  'command/text-protocol/ask.ts: read',
  'console/operations/consumers.ts: read',
  'core/advice.ts: trim',
  'core/advice.ts: verify',
]

/** `command/test/advice.test.ts` parses these, and another test runs the same subcommand. */
export const UNTESTED = [
  // These keep a scan from looping without progress. On real files, the segment reader reports the damage first, with its own advice.
  'actors/log/common/visit-values.ts: verify',
  'actors/log/queue/service/queue-records.ts: verify',
  // A backup reads the same headers first, so only damage between the two reads gets here.
  'core/log/producers/producers-at.ts: verify',
  // A staged value must be replaced by another valid one between its append and its read. Damage gives the segment reader's error.
  'actors/log/transaction/staging.ts: verify',
  // Only `walrus token` makes this call, and it prints its own advice instead.
  'cluster/node/api/tokens.ts: token list',
  // `cluster adopt` refuses such a batch, so only a log that an earlier release has adopted can have one.
  'cluster/net/client-connections.ts: read',
  // A fallback for a refusal whose own text has found no room in shared memory.
  'actors/log/forward/protocol/shared-denials.ts: token list',
  // A node must stop between its admission and its registration.
  'cluster/node/security/securing.ts: cluster status',
  // Reachable, but only with about 200 MB of PUT requests that wait for a slow partition.
  'cluster/text/listener.ts: cluster status',
  // Reachable, but only if an object vanishes while the leader has dropped some of its records, and keeps the others.
  'cluster/node/tier/uploader.ts: trim',
  // Reachable, but only by the rescue of a replica that has missed a trim of `__cursors`. `rescue.test.ts` runs the same reset.
  'command/cluster/cluster-rescue.ts: group reset',
]
