// The `rules` suite of `npm run faults mutants`: the rules of the lease model, fixes for past bugs in nodes, and the rules in `rules/`.

import { BALANCING_RULES } from './rules/balancing.mjs'
import { BANK_RULES } from './rules/bank.mjs'
import { CLUSTER_QUEUE_RULES } from './rules/cluster-queues.mjs'
import { CONSOLE_RULES } from './rules/console.mjs'
import { DENIAL_RULES } from './rules/denials.mjs'
import { DIRECT_RULES } from './rules/direct.mjs'
import { EACH_RULES } from './rules/each.mjs'
import { ENTITY_RULES } from './rules/entities.mjs'
import { ENTITY_VERSION_RULES } from './rules/entity-versions.mjs'
import { GATE_RULES } from './rules/gate.mjs'
import { GROUP_ADMIN_RULES } from './rules/group-admin.mjs'
import { HOME_RULES } from './rules/home.mjs'
import { HOST_WAL_RULES } from './rules/host-wal.mjs'
import { KAFKA_ADMIN_RULES } from './rules/kafka/kafka-admin.mjs'
import { KAFKA_CURSORS_RULES } from './rules/kafka/kafka-cursors.mjs'
import { KAFKA_GROUPS_RULES } from './rules/kafka/kafka-groups.mjs'
import { KAFKA_NODE_RULES } from './rules/kafka/kafka-node.mjs'
import { KAFKA_PRODUCERS_RULES } from './rules/kafka/kafka-producers.mjs'
import { KAFKA_RECORDS_RULES } from './rules/kafka/kafka-records.mjs'
import { KAFKA_TRANSACTIONS_RULES } from './rules/kafka/kafka-transactions.mjs'
import { KAFKA_WIRE_RULES } from './rules/kafka/kafka-wire.mjs'
import { LINK_RULES } from './rules/links.mjs'
import { LOSS_RULES } from './rules/losses.mjs'
import { NODE_RULES } from './rules/nodes.mjs'
import { PAUSE_RULES } from './rules/pauses.mjs'
import { QUEUE_SERVICE_RULES } from './rules/queue-service.mjs'
import { RELAY_RULES } from './rules/relay.mjs'
import { RELAY_NODE_RULES } from './rules/relay-nodes.mjs'
import { REMINDER_RULES } from './rules/reminders.mjs'
import { REPLICA_WAL_RULES } from './rules/replica-wal.mjs'
import { RIGHTS_RULES } from './rules/rights.mjs'
import { ROUTE_RULES } from './rules/routes.mjs'
import { SCHEDULING_RULES } from './rules/scheduling.mjs'
import { SECURE_STATES_RULES } from './rules/secure-states.mjs'
import { SECURING_RULES } from './rules/securing.mjs'
import { SETTLED_RULES } from './rules/settled.mjs'
import { SHARED_LOG_RULES } from './rules/shared-log.mjs'
import { SHARED_MIRROR_RULES } from './rules/shared-mirror.mjs'
import { STAGE_RULES } from './rules/stages.mjs'
import { STORE_CLIENT_RULES } from './rules/store/store-client.mjs'
import { STORE_COLD_RULES } from './rules/store/store-cold.mjs'
import { STORE_DURABILITY_RULES } from './rules/store/store-durability.mjs'
import { STORE_MIRROR_RULES } from './rules/store/store-mirror.mjs'
import { STORE_OPENING_RULES } from './rules/store/store-opening.mjs'
import { STORE_PROTOCOL_RULES } from './rules/store/store-protocol.mjs'
import { STORE_TIER_RULES } from './rules/store/store-tier.mjs'
import { THREAD_RULES } from './rules/threads.mjs'
import { TLS_RULES } from './rules/tls.mjs'
import { TOPIC_ADMIN_RULES } from './rules/topic-admin.mjs'
import { TRACING_RULES } from './rules/tracing.mjs'
import { TRANSACTION_RULES } from './rules/transactions.mjs'
import { WAL_RULES } from './rules/wal.mjs'
import { inTest, rule } from './rules/world-rule.mjs'

/** @typedef {import('./rules/world-rule.mjs').Place} Place */
/** @typedef {import('./rules/world-rule.mjs').WorldRule} WorldRule */

/** @param {string} name @param {WorldRule} known */
const inStory = (name, known) => inTest('world/stories', name, known)

/** @param {string} name @param {Place} place @returns {WorldRule} */
const ofPrograms = (name, [file, ...rest]) => ({
  ...rule(`programs: ${name}`, [`log/${file}`, ...rest]),
  story: 'programs',
})

/** @param {string} name @param {...Place} places @returns {WorldRule} */
const ofBank = (name, ...places) => ({ ...rule(`bank: ${name}`, ...places), story: 'bank' })

/** @param {string} name @param {WorldRule} known */
const inBankStory = (name, known) => inTest('applications/stories', name, known)

/** Replaces `services.propose`: the proposer assumes that its lease is granted. */
const GRANTED = '((lease) => { services.propose(lease); queueMicrotask(() => this.#state.addLeases([lease])) })'

export const WORLD_RULES = [
  rule('a commit needs a majority', 'a commit needs a majority'),
  rule('a fence survives a restart', 'a fence survives a restart'),
  rule('a follower acknowledges only synced records', [
    'replication/follower',
    'const { next, synced } = «log»',
    '({ next: log.next, synced: log.next })',
  ]),
  inTest(
    'world/leases',
    'was fenced',
    rule('a fenced replica rejects older epochs', 'a fenced replica rejects older epochs'),
  ),
  rule('the longest log wins a failover', 'the longest log wins a failover'),
  rule(
    'a failover does not count stale tails',
    'a failover truncates its own stale tail',
    'a follower truncates its stale tail',
  ),
  rule('a failover replicates to a majority before proposing', [
    'replication/failover',
    'isEnough = «complete.length >= majorityOf(staying)»',
    'true',
  ]),
  rule('a lease is granted by compare-and-set', [
    'metadata/registers',
    '«this.versionOf(key) !== version»',
    "!key.startsWith('lease/') && this.versionOf(key) !== version",
  ]),
  rule('a majority of the next replicas has all records', 'a majority of the next replicas has all records'),
  rule('a closed lease accepts no appends', 'a closed lease accepts no appends'),
  rule('a failover waits until its lease is committed', ['replication/failover', '«services.propose»({', GRANTED]),
  rule('a handover waits until the next lease is committed', [
    'replication/partition-leader',
    '«services.propose»({',
    GRANTED,
  ]),
  rule(
    'a new leader has all earlier records',
    'the next leader has all records',
    "a leader's log ends where its lease begins",
  ),
  rule(
    'an older leader cannot overwrite newer records',
    'a replica rejects batches of an older lease',
    'a fenced replica rejects older epochs',
  ),
  rule('a reply counts only for its own session', 'a reply counts only for its own session', [
    'replication/follower',
    '«services.send(node, message)»',
    'this.#state.lease.copies.forEach((copy) => services.send(copy, message))',
  ]),
  rule('a leader loses its lease when it restarts', 'a leader loses its lease when it restarts'),
  rule('records of the current lease are never truncated', 'records of the current lease are never truncated'),
  rule(
    'a replica exposes only records that match the lease chain',
    'a replica exposes only records that match the lease chain',
  ),

  rule('a retried GET moves the cursor once', ['groups/get-member', 'current = «lead === 0» ?', 'false']),
  inStory(
    'commit is very slow',
    rule('a coordinator waits for cursor commits in flight', [
      'groups/coordinator-cursors',
      '«(await cursors.#status()).committed < next»',
      'false',
    ]),
  ),
  rule('a node that has lost its Raft votes does not start', [
    'controller/raft-store',
    "markFile = «path.join(path.dirname(directory), '.synced', path.basename(directory))»",
    'undefined',
  ]),
  inStory(
    'disk is rolled back',
    rule(
      'the last replica with acknowledged records keeps them',
      'committed records are never truncated as a stale tail',
    ),
  ),
  inTest(
    'replication/rules',
    'takes the lease only once all earlier',
    rule('a failover syncs its own log before proposing', 'a failover syncs its own log before proposing'),
  ),
  rule('the coordinator serves GETs one at a time', [
    'groups/get-member',
    '#inOrder = «inOrder()»',
    '((action) => action())',
  ]),
  rule('the cursor is committed before an entry is delivered', [
    'groups/get-member',
    'await «committed»;',
    'void committed.catch(() => {})',
  ]),
  rule('a new coordinator knows which GET moved the cursor', [
    'groups/get-member',
    '«cursors.receiptOf(key, node)»',
    'undefined',
  ]),
  inStory(
    'cursor log was trimmed',
    rule('trimming the cursor log keeps the GET receipts', [
      'groups/coordinator-cursors',
      '«[...this.#receipts.values()]»',
      '[]',
    ]),
  ),
  inTest(
    'test/released/former-cursors',
    'earlier version',
    rule('GET waits for the cursors of an earlier version', [
      'node/api/groups',
      '«catalog.topics.has(FORMER_CURSORS_TOPIC)»',
      'false',
    ]),
  ),
  inStory(
    'after its client has disconnected',
    rule('an entry is not forwarded after its client disconnects', ['node/api/puts', '«signal.aborted» ||', 'false']),
  ),
  rule(
    'a node is not removed if too few others remain',
    ['node/api/cluster-admin', 'if («silent.length === 0» ||', 'true'],
    ['node/api/cluster-admin', 'if («short.length === 0»)', 'true'],
  ),
  rule('a node is not removed while a topic needs it', ['node/api/cluster-admin', 'if («short.length === 0»)', 'true']),
  inTest(
    'world/operators',
    'asks the remaining replica',
    rule('a removal checks the remaining replicas', ['node/api/cluster-admin', '«lacking.push(copy)»', '0']),
  ),
  inTest(
    'world/operators',
    'Raft segment was sealed',
    rule('the Raft journal claims no named producers', [
      'controller/raft-store',
      'hasNoNamedProducers: «true»',
      'false',
    ]),
  ),
  rule('losing the lease while trimming the cursor log does not crash the process', [
    'groups/coordinator-cursors',
    'shorten().catch(«() => { }»)',
    'undefined',
  ]),
  rule('a node that first started without --join detects the wrong cluster', [
    'node/membership/joining',
    'if («!isOtherClusterError(answer)»)',
    'true',
  ]),
  rule('a peer that cannot hear this node does not count as alive', [
    'node/membership/failure-detector',
    '(«this.#hears.get(id)?.includes(this.#options.node)» ?? true)',
    'true',
  ]),
  inStory(
    'outage of minutes',
    rule('a silent node is redialled', ['node/membership/failure-detector', '«links.renew(id)»', '0']),
  ),
  rule('a node is not mistaken for the previous owner of its address', [
    'net/links',
    '(«hello.node === node» ?',
    'true',
  ]),
  inStory(
    'still finds a peer',
    rule("a peer's new address is dialled even if the disk is full", [
      'node/membership/failure-detector',
      '«this.connect()»;',
      '(this.#save(), this.#isSaved && this.connect())',
    ]),
  ),

  // Resource limits.
  rule('replicas share a limit on open files', [
    'replication/storage/replica-storage',
    'BoundedFileSystem(machine.fs, «options.filesMax»)',
    'Infinity',
  ]),
  inTest(
    'world/limits',
    'over the connection limit',
    rule('keepalive frees the connections of a dead host', ['net/open-port', '...«KEEP_ALIVE»', '{ keepAlive: true }']),
  ),
  inTest(
    'world/limits',
    'all clients together',
    rule('pending entries are limited across all clients', [
      'text/connection',
      '«waiting.bytes + payload.length > waiting.bytesMax»',
      'false',
    ]),
  ),
  inTest(
    'world/limits',
    'first byte',
    rule('a read seeks within the open segment', ['segment/segment-reader', '«parts.length === 0»', 'true']),
  ),

  // Status, errors and validation.
  rule('a node is reported as up only after catching up', ['node/api/cluster-admin', '«behind.has(id)»', 'false']),
  inTest(
    'world/operators',
    'is idle',
    rule("a dead node's replica is not reported as caught up", ['node/api/cluster-admin', '«records > 0» ||', 'true']),
  ),
  rule(
    'topic names are validated',
    ['node/api/text', "«checkName('topic', topic)»;\n        await", '0'],
    ['node/topics', '«checkNewTopicName(topic, this.#catalog.topics.keys())»', '0'],
  ),
  inTest(
    'world/operators',
    'was trimmed',
    rule('a read falls back to other replicas', ['node/api/reads', '«new Set([node, leader, ...copies])»', '[node]']),
  ),
  inTest(
    'world/operators',
    'advertises an unreachable address',
    rule(
      'a node does not advertise an unreachable address',
      ['node/membership/joining', '«requireReachable(own.host, join)»;', '0'],
      ['node/membership/joining', '«isWildcard(own) || isWildcard(host)»', 'false'],
    ),
  ),
  inTest(
    'world/operators',
    'cannot be resolved',
    rule('an unresolvable host name is reported', [
      'net/connection',
      "«systemErrorCode(last) === 'ENOTFOUND'»",
      'false',
    ]),
  ),
  rule('a node stops if one of its internal actors ends', [
    'node/assemble',
    "if («base.phase !== 'closing'»)\n            membership.end",
    'false',
  ]),
  rule('a failed write of a log line does not stop the node', [
    '@command/output/line-log',
    '«this.#onFailed(error)»',
    '(() => { throw error })()',
  ]),
  rule('log lines are dropped when their queue is full', [
    '@command/output/line-log',
    '«this.#waiting.length < this.#system.linesMax»',
    'true',
  ]),

  // These need real processes: a simulated node has no terminal or command line.
  inTest(
    'nodes/hosts',
    'terminal closes',
    rule('SIGHUP is handled like SIGTERM', ['@command/context', "process.on(«'SIGHUP'»", "'none'"]),
  ),
  inTest(
    'nodes/hosts',
    'IPv6',
    rule('an IPv6 address is printed in brackets', ['net/addresses', "«host.includes(':')»", 'false']),
  ),
  inTest(
    'text/flow',
    'both addresses',
    rule('a node listens on both addresses of localhost', ['net/open-port', "«host === 'localhost'»", 'false']),
  ),
  inTest(
    '@command/ask',
    'print a notice while they wait',
    rule('a command prints a notice while it waits', ['@command/text-protocol/ask', '}, «WAIT_NOTICE_MS»)', '1e9']),
  ),
  inTest(
    '../../command/test/text',
    'option values',
    rule('options in seconds have a maximum', ['@command/options/option-values', '«seconds > SECONDS_MAX»', 'false']),
  ),

  // Bugs that the simulation found.
  inStory(
    'between two of them',
    rule('requests stay in order while their topic is created', [
      'node/topics',
      'before = «this.#required.get(topic)»',
      'undefined',
    ]),
  ),
  inStory(
    'concurrent removals',
    rule(
      'concurrent removals detect each other',
      ['raft/members', '«change.after !== log.lastIndex»', 'false'],
      ['node/api/cluster-admin', '«checked !== assignmentOf(catalog)»', 'false'],
    ),
  ),
  inTest(
    'controller/raft-store',
    'write failed during a sync',
    rule('a failed write of the Raft journal is not reported as synced', [
      'controller/raft-store',
      'this.#hasFailed = «true»;\n            throw error',
      'false',
    ]),
  ),
  inTest(
    'nodes/failure-detector',
    'removed node is not dialled',
    rule('a removed node is no longer dialled', [
      'node/membership/failure-detector',
      '|| «catalog.isRemoved(Number(id))»',
      'false',
    ]),
  ),
  inTest(
    'replication/replica-log',
    'directory is missing',
    rule('a replica remembers across a power failure that it had records', [
      'replication/storage/synced-offset',
      '«this.#isDurable» || offset',
      'true',
    ]),
  ),
  inStory(
    'scenario: drained',
    rule('a leader syncs its own log before succeeding itself', [
      'replication/handover',
      'return «complete».includes(node) ?',
      'copies',
    ]),
  ),
  inStory(
    'node of a cluster',
    rule('drained nodes accept new topics if no other node can', ['node/topics', '«fit.length > 0»', 'true']),
  ),
  inStory(
    'corruption during a read',
    rule('a damaged follower notifies its leader', ['replication/replica', '«this.#role.damaged(node)»', '0']),
  ),
  inStory(
    'first read',
    rule('a failed read skips no entry', ['node/api/gets', "«systemErrorCode(error) === 'SEGMENT_CORRUPT'»", 'true']),
  ),
  inStory(
    'before a restart',
    rule('a reply to a request from before a restart acknowledges nothing', [
      'node/api/puts',
      '«unnamedProducer(options.machine)»',
      '2 ** 52',
    ]),
  ),
  inTest(
    'world/limits',
    'a thousand readers',
    rule('waiting readers do not block appends', [
      'replication/replica.actor',
      'overlapMax: «Number.MAX_SAFE_INTEGER»',
      '1000',
    ]),
  ),
  inTest(
    'world/limits',
    'only the latest retry',
    rule('a leader keeps only the latest retry of a batch', [
      'replication/partition-leader',
      'if («earlier >= 0»)',
      'false',
    ]),
  ),
  inTest(
    'world/limits',
    'in large chunks',
    rule('the cursor log is read in large chunks', ['groups/coordinator-cursors', 'this.#readTo, «PIECE_BYTES»)', '1']),
  ),
  ofPrograms('a consumer is notified of its assignment', [
    'groups/coordinator/cluster-groups',
    '«this.#links.notify(member.thread, id)»; for',
    'undefined',
  ]),
  ofPrograms('a release reaches the coordinator', [
    'groups/coordinator/cluster-groups',
    'released: «[...earlier, ...releases]»',
    'earlier',
  ]),
  ofPrograms('a leaving member notifies the coordinator', [
    'groups/coordinator/cluster-groups',
    'if («this.#members.delete(id)»)',
    '!this.#members.delete(id)',
  ]),
  ofPrograms('a reader follows the end offset', [
    'forward/forwarding-loop',
    '«this.#attention.take(this.#follow)»',
    'undefined',
  ]),
  ofPrograms('the end offset never decreases', ['forward/forwarding-loop', 'if («offset > known» ||', 'true']),
  ofPrograms('a reader can request the end offset', [
    'forward/forwarding-loop',
    '«this.#moveEnds(partition, ends)»; if (!mark)',
    'undefined',
  ]),
  ofPrograms("a fetch stops at the reader's high watermark", [
    'forward/forwarding-loop',
    '«batchBaseOffset(region, at) < highWatermark»',
    'true',
  ]),
  ofPrograms('a restarted thread resumes following', [
    'forward/forwarding-loop',
    '«setBit(memory.words, writerAt(writer) + WRITER_ATTENTION_AT, place.slot)»',
    'undefined',
  ]),
  ofPrograms('a restarted thread sends the batches left in the lanes', [
    'forward/forwarding-loop',
    '«this.#ready.set(lane)»',
    'undefined',
  ]),
  ofPrograms('a restarted thread treats leftover batches as possibly sent', [
    'forward/forwarding-loop',
    "this.#inherited.set(lane, «'all'»)",
    'undefined',
  ]),
  ofPrograms('a reused lane starts with fresh state', [
    'forward/forwarding-loop',
    'if («known?.lane.isAlive»)',
    'known',
  ]),
  inTest(
    'programs/programs',
    'has not seen yet',
    ofPrograms('a stop polls all lanes', ['forward/forwarding-loop', 'for («this.#poll()»; ', 'undefined']),
  ),
  inTest(
    'programs/programs',
    'waiting for a retry',
    ofPrograms('a stop waits for pending retries', [
      'forward/forwarded-lane',
      'return «this.#doubts.length === 0» &&',
      'this.#sent.length === 0',
    ]),
  ),
  ofPrograms('a consumer releases revoked partitions', [
    'groups/consumer-session',
    'if («releases.length > 0»)',
    'false',
  ]),
  ofPrograms('a reader learns of a trim', [
    'forward/forwarding-loop',
    'if («partition.shared.raiseFirstOffset(first)»)',
    'false',
  ]),
  inTest(
    'programs/other-clusters',
    'advertised address',
    rule('a client refuses another cluster', ['net/cluster-identity', 'if («id === this.id»)', 'true']),
  ),
  inTest(
    'programs/slow-lines',
    'whose upload',
    rule('an upload counts as progress', ['net/calls/open-calls', '«bytes < open.endBytes»', 'false']),
  ),
  inTest(
    'programs/slow-lines',
    'whose download',
    rule('a download counts as progress', ['net/link', '«this.#events.onReceiving()»', 'undefined']),
  ),
  inTest(
    'programs/slow-lines',
    'whose replication',
    rule('replication counts as progress', ['net/link', '«this.#events.onReplicating(partition)»', 'undefined']),
  ),
  inTest(
    'programs/slow-lines',
    'downloaded once',
    rule('a large batch is downloaded once', [
      'log/forward/forwarding-loop',
      '«this.#kept.keep(slot, offset, batches)»',
      'undefined',
    ]),
  ),
  inBankStory(
    'keeps its balances when',
    ofBank(
      "the offset of an entity's state is never guessed",
      [
        'entities/storage/own-offsets',
        'return «this.#read(sequenceEnd)»',
        'void (this.#sequenceEnd = sequenceEnd, this.#runs.push({ sequence: this.#writer.sequenceFirst, offset: 0 }))',
      ],
      [
        'entities/storage/state-index',
        'return «record.key !== null && Buffer.compare(record.key, key) === 0 && sequence === (location.sequence ?? sequence)»',
        'true',
      ],
    ),
  ),
  inBankStory(
    'receipts for a partition',
    ofBank('a drained partition is released', [
      'log/groups/consumer-session',
      '!share.isRevoked && «!this.#isDraining(number)»',
      'true',
    ]),
  ),
  inBankStory(
    'trimmed by hand',
    ofBank('only the metadata determines where a partition begins', [
      'replication/missing-prefix',
      'if («haveAnswered && this.fuller.length === 0»)',
      'true',
    ]),
  ),
  inTest(
    'world/hand-trimmed',
    'GET waits',
    rule('GET skips nothing that a trimmed leader lacks', [
      'replication/missing-prefix',
      'if («haveAnswered && this.fuller.length === 0»)',
      'true',
    ]),
  ),
  inTest(
    'world/hand-trimmed',
    'new replica gets all records',
    rule('a trimmed leader does not make a new replica skip records', [
      'replication/replicator',
      '(«log.base <= trimmed» ||',
      'true',
    ]),
  ),
  inTest(
    'world/malformed-batches',
    'is refused',
    rule('a leader checks record lengths', [
      'replication/checked-batches',
      'if («!areRecordsWellFormed(region, at)»)',
      'false',
    ]),
  ),
  inTest(
    'world/two-replicas',
    'second one',
    rule('a partition with one replica adds a second one at once', [
      'replication/handover',
      'if («this.#former.length > 0» &&',
      'false',
    ]),
  ),
  inBankStory(
    'beyond the end',
    ofBank('adoption rewinds committed offsets', [
      'node/membership/adoption',
      '«rewindCursors(fs, directory, endOf, dateMs)»',
      'undefined',
    ]),
  ),
  inBankStory(
    'consistent in every backup',
    ofBank(
      'a backup is a consistent cut',
      ['backup/cluster-cut', 'if («agree(earlier, later)»)', 'true'],
      ['backup/cluster-cut', 'void «cluster.askEach((node) => node.holdWrites(id, ms))»', 'undefined'],
      [
        'backup/cluster-cut',
        'await «Promise.all(stored.map((config) => unlessDeleted(readTopic(cluster, config))))»',
        'stored.reduce(async (read, config) => [...(await read), await readTopic(cluster, config)], [])',
      ],
    ),
  ),
  ...WAL_RULES,
  ...HOME_RULES,
  ...HOST_WAL_RULES,
  ...SETTLED_RULES,
  ...REPLICA_WAL_RULES,
  ...ROUTE_RULES,
  ...THREAD_RULES,
  ...BALANCING_RULES,
  ...ENTITY_RULES,
  ...TLS_RULES,
  ...CONSOLE_RULES,
  ...DENIAL_RULES,
  ...SECURING_RULES,
  ...PAUSE_RULES,
  ...LOSS_RULES,
  ...DIRECT_RULES,
  ...RELAY_RULES,
  ...SHARED_LOG_RULES,
  ...SHARED_MIRROR_RULES,
  ...SECURE_STATES_RULES,
  ...STORE_TIER_RULES,
  ...KAFKA_ADMIN_RULES,
  ...KAFKA_CURSORS_RULES,
  ...KAFKA_GROUPS_RULES,
  ...KAFKA_NODE_RULES,
  ...KAFKA_PRODUCERS_RULES,
  ...KAFKA_RECORDS_RULES,
  ...KAFKA_TRANSACTIONS_RULES,
  ...KAFKA_WIRE_RULES,
  ...EACH_RULES,
  ...STAGE_RULES,
  ...GROUP_ADMIN_RULES,
  ...TOPIC_ADMIN_RULES,
  ...BANK_RULES,
  ...RELAY_NODE_RULES,
  ...TRANSACTION_RULES,
  ...CLUSTER_QUEUE_RULES,
  ...TRACING_RULES,
  ...ENTITY_VERSION_RULES,
  ...REMINDER_RULES,
  ...SCHEDULING_RULES,
  ...QUEUE_SERVICE_RULES,
  ...STORE_CLIENT_RULES,
  ...STORE_DURABILITY_RULES,
  ...STORE_COLD_RULES,
  ...STORE_OPENING_RULES,
  ...STORE_MIRROR_RULES,
  ...STORE_PROTOCOL_RULES,
  ...RIGHTS_RULES,
  ...LINK_RULES,
  ...NODE_RULES,
  ...GATE_RULES,
]
