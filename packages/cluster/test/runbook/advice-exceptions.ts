// The commands in the source that no test takes from their own message. Do not add to `UNTESTED` if a test can cause the trouble.

/** Help texts, names of commands, and the code that builds advice. */
export const NOT_ADVICE = [
  'cluster/client/fill-options.ts: secret create',
  'cluster/client/fill-options.ts: token create',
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
  // These only show a state, or wait for one.
  'actors/log/common/shared-denials.ts: token list',
  'actors/log/groups/coordinator/cursor-log.ts: group list',
  'cluster/net/calls/ask-cluster.ts: cluster status',
  'cluster/node/api/tokens.ts: token list',
  'cluster/node/api/topic-admin.ts: cluster wait',
  'cluster/node/security/securing.ts: cluster status',
  'cluster/text/listener.ts: cluster status',
  'command/cluster/token.ts: token list',
  'command/text-protocol/ask.ts: cluster status',
  'kafka/admin/index.ts: token list',
  // Damage in a hidden topic or a queue.
  'actors/log/common/segment-readers.ts: verify',
  'actors/log/common/visit-values.ts: verify',
  'actors/log/host/services/host-services.ts: verify',
  'actors/log/queue/service/queue-records.ts: verify',
  'actors/log/schedule/delivery.ts: verify',
  'actors/log/schedule/request-plan.ts: verify',
  'actors/log/transaction/staging.ts: verify',
  'command/records/export-jobs.ts: verify',
  // These need a faulty producer, a huge batch or export, or several faults at once.
  'cluster/net/client-connections.ts: read',
  'cluster/net/proofs.ts: cluster secure',
  'cluster/node/tier/tier.ts: trim',
  'cluster/node/tier/uploader.ts: trim',
  'cluster/replication/values.ts: trim',
  'command/cluster/cluster-rescue.ts: group reset',
  'command/records/export-jobs.ts: backup',
  'core/log/producers/producers-at.ts: verify',
  'kafka/records/refusal.ts: verify',
  'store/mirror/cutter.ts: verify',
  'store/tier/local-tail.ts: verify',
  // These say that a call does not suit this kind of log.
  'actors/log/pool/backup-task.ts: backup',
  'kafka/embedded/listener.worker.ts: serve',
]
