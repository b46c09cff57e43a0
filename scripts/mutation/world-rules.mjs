// The `rules` suite of `npm run mutants`: the rules of the lease model, the fixes of past bugs in nodes, and the folder `rules`.

import { BALANCING_RULES } from './rules/balancing.mjs'
import { BANK_RULES } from './rules/bank.mjs'
import { DENIAL_RULES } from './rules/denials.mjs'
import { EACH_RULES } from './rules/each.mjs'
import { ENTITY_RULES } from './rules/entities.mjs'
import { ENTITY_VERSION_RULES } from './rules/entity-versions.mjs'
import { GATE_RULES } from './rules/gate.mjs'
import { GROUP_ADMIN_RULES } from './rules/group-admin.mjs'
import { HOST_WAL_RULES } from './rules/host-wal.mjs'
import { KAFKA_ADMIN_RULES } from './rules/kafka/kafka-admin.mjs'
import { KAFKA_CURSORS_RULES } from './rules/kafka/kafka-cursors.mjs'
import { KAFKA_GROUPS_RULES } from './rules/kafka/kafka-groups.mjs'
import { KAFKA_NODE_RULES } from './rules/kafka/kafka-node.mjs'
import { KAFKA_PRODUCERS_RULES } from './rules/kafka/kafka-producers.mjs'
import { KAFKA_RECORDS_RULES } from './rules/kafka/kafka-records.mjs'
import { KAFKA_WIRE_RULES } from './rules/kafka/kafka-wire.mjs'
import { LINK_RULES } from './rules/links.mjs'
import { NODE_RULES } from './rules/nodes.mjs'
import { REMINDER_RULES } from './rules/reminders.mjs'
import { REPLICA_WAL_RULES } from './rules/replica-wal.mjs'
import { RIGHTS_RULES } from './rules/rights.mjs'
import { ROUTE_RULES } from './rules/routes.mjs'
import { SCHEDULING_RULES } from './rules/scheduling.mjs'
import { SECURE_STATES_RULES } from './rules/secure-states.mjs'
import { SECURING_RULES } from './rules/securing.mjs'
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

/** Whoever asks for a lease takes it for granted. */
const GRANTED = '((wish) => { services.propose(wish); queueMicrotask(() => this.#state.addLeases([wish])) })'

export const WORLD_RULES = [
  rule('majority', 'a majority has what is committed'),
  rule('durable fence', 'a fence holds behind a restart'),
  rule('synced answer', [
    'replication/follower',
    'const { next, synced } = «log»',
    '({ next: log.next, synced: log.next })',
  ]),
  inTest('world/leases', 'was fenced', rule('fence holds', 'a fenced copy takes nothing from an older writer')),
  rule('highest end', 'the highest end counts'),
  rule('count by epoch', 'a recovery counts what has the epoch of the log', 'a copy cuts off what is not in the log'),
  rule('copied first', ['replication/failover', 'isEnough = «complete.length >= majorityOf(staying)»', 'true']),
  rule('compare', [
    'metadata/registers',
    '«this.versionOf(key) !== version»',
    "!key.startsWith('lease/') && this.versionOf(key) !== version",
  ]),
  rule('committed end', 'a majority of the next copies has everything'),
  rule('stop for good', 'a holder that closes its lease takes nothing more'),
  rule('entry before acknowledging', ['replication/failover', '«services.propose»({', GRANTED]),
  rule('entry before streaming', ['replication/partition-leader', '«services.propose»({', GRANTED]),
  rule('complete holder', 'the next holder has everything', 'a holder has everything before its lease'),
  rule('newer stays', 'a copy takes nothing in an older lease', 'a fenced copy takes nothing from an older writer'),
  rule('reports by epoch', 'reports count for the attempt that they answer', [
    'replication/follower',
    '«services.send(node, message)»',
    'this.#state.lease.copies.forEach((copy) => services.send(copy, message))',
  ]),
  rule('new generation', 'a holder that restarts has lost its lease'),
  rule('cut only the stale', 'nothing of the open lease is cut'),
  rule('read by epoch', 'a copy shows what has the epoch of the log'),

  rule('a GET that is repeated moves the cursor once', ['groups/get-member', 'asked = «lead === 0» ?', 'false']),
  inStory(
    'waits long',
    rule('a keeper of cursors waits for moves under way', [
      'groups/coordinator-cursors',
      '«(await cursors.#status()).committed < next»',
      'false',
    ]),
  ),
  rule('a node without its votes does not start', [
    'controller/raft-store',
    "markFile = «path.join(path.dirname(directory), '.synced', path.basename(directory))»",
    'undefined',
  ]),
  inStory(
    'put back',
    rule(
      'acknowledged records that others have lost are kept',
      'what was committed is never the tail of an old holder',
    ),
  ),
  inStory(
    'a lease: restarted',
    rule('a recovery has everything on its own disk', 'a recovery has everything on its own disk'),
  ),
  inTest(
    'world/leases',
    'keep their order',
    rule('GETs of a connection keep their order', [
      'node/api/gets',
      '«this.#waiting.unshift(...gets)»',
      'this.#waiting.push(...gets)',
    ]),
  ),
  rule('requests for entries have their turns', [
    'groups/get-member',
    '#inOrder = «inOrder()»',
    '((action) => action())',
  ]),
  rule('the cursor is committed before an entry is given out', [
    'groups/get-member',
    'await «committed»;',
    'void committed.catch(() => {})',
  ]),
  rule('the next keeper knows for whom the cursor has moved', [
    'groups/get-member',
    '«cursors.receiptOf(key, node)»',
    'undefined',
  ]),
  inStory(
    'was shortened',
    rule('a shorter log of cursors says for whom they have moved', [
      'groups/coordinator-cursors',
      '«[...this.#receipts.values()]»',
      '[]',
    ]),
  ),
  inTest(
    'released/former-cursors',
    'earlier version',
    rule('GET waits for the cursors of an earlier version', [
      'node/api/groups',
      '«catalog.topics.has(FORMER_CURSORS_TOPIC)»',
      'false',
    ]),
  ),
  inStory(
    'has hung up',
    rule('an entry whose client has gone is not sent on', ['node/api/puts', '«signal.aborted» ||', 'false']),
  ),
  rule(
    'no node is removed where the others are too few',
    ['node/api/cluster-admin', 'if («silent.length === 0» ||', 'true'],
    ['node/api/cluster-admin', 'if («short.length === 0»)', 'true'],
  ),
  rule('no node is removed where a topic needs it', ['node/api/cluster-admin', 'if («short.length === 0»)', 'true']),
  inTest(
    'world/operators',
    'came back without a topic',
    rule('a removal asks the copies that stay', ['node/api/cluster-admin', '«lacking.push(copy)»', '0']),
  ),
  inTest(
    'world/operators',
    'of its journal',
    rule('the journal claims no named producers', ['controller/raft-store', 'isNameless: «true»', 'false']),
  ),
  inStory(
    'both other copies',
    rule(
      'a holder goes on when all other copies are lost',
      'a holder does not wait for copies that have lost everything',
      ['replication/failover', 'lost = «isHolder» ?', 'false'],
    ),
  ),
  rule('a lease that is lost while cursors are shortened ends no process', [
    'groups/coordinator-cursors',
    'shorten().catch(«() => { }»)',
    'undefined',
  ]),
  rule('a node that forgot --join is told so', ['node/membership/joining', '«!isError(answer)» ||', 'true']),
  rule('who hears nobody is not alive', [
    'node/membership/failure-detector',
    '(«this.#hears.get(id)?.includes(this.#options.node)» ?? true)',
    'true',
  ]),
  inStory(
    'for minutes',
    rule('a silent node is dialled anew', ['node/membership/failure-detector', '«links.renew(id)»', '0']),
  ),
  rule('a node is not taken for the one that had its address', ['net/links', '(«hello.node === node» ?', 'true']),
  inStory(
    'full just then',
    rule('a node that moves is dialled though the disk is full', [
      'node/membership/failure-detector',
      '«this.connect()»;',
      '(this.#keep(), this.#isKept && this.connect())',
    ]),
  ),

  // Bounds on what a node holds and does.
  inTest(
    'world/limits',
    'wait for a leader',
    rule('one looks for a leader for all who wait', [
      'controller/metadata',
      'return «this.#leading»;',
      'pause(this.#machine, PAUSE_MS)',
    ]),
  ),
  inTest(
    'world/limits',
    'wait for a leader',
    rule('a wish that is repeated is proposed once', ['controller/metadata', '«this.#wishes.get(text)»', 'undefined']),
  ),
  inTest(
    'world/limits',
    'wait for a leader',
    rule('a question without an answer waits for a leader', [
      'controller/metadata',
      'await «this.#led()»;',
      'pause(this.#machine, PAUSE_MS)',
    ]),
  ),
  rule('copies share a bound on open files', [
    'replication/storage/replica-storage',
    'BoundedFileSystem(machine.fs, «options.filesMax»)',
    'Infinity',
  ]),
  inTest(
    'world/limits',
    'slow network',
    rule('heartbeats do not wait behind records', ['net/links', '«LOADS.has(message.to)»', 'false']),
  ),
  inTest(
    'world/limits',
    'last connection',
    rule('a connection too many is told so', [
      'net/access/admission',
      "this.#refuse(connection, 'full', «fullFarewell»)",
      'undefined',
    ]),
  ),
  inTest(
    'world/limits',
    'last connection',
    rule('a client whose host has vanished loses its place', [
      'net/open-port',
      '...«KEEP_ALIVE»',
      '{ keepAlive: true }',
    ]),
  ),
  inTest(
    'world/limits',
    'all clients together',
    rule('entries that wait have a bound for all clients', [
      'text/connection',
      '«waiting.bytes + payload.length > waiting.bytesMax»',
      'false',
    ]),
  ),
  inTest(
    'world/limits',
    'all clients together',
    rule(
      'entries of clients that have gone do not pile up',
      ['node/api/puts', '#waiting = «awaited(this.#waiting)»', 'this.#waiting'],
      ['node/api/puts', '«awaited(batch.puts, batch.sinceMs < tooOldMs)»', 'batch.puts'],
    ),
  ),
  inTest(
    'world/limits',
    'first byte',
    rule('a read finds its place in the open segment', ['segment/segment-reader', '«parts.length === 0»', 'true']),
  ),

  // What a node says, and what it refuses.
  rule('a node is up when it has caught up', ['node/api/cluster-admin', '«behind.has(id)»', 'false']),
  inTest(
    'world/operators',
    'without a majority',
    rule('a status without a majority names all members', [
      'node/api/cluster-admin',
      'strangers = «hasMajority»',
      'true',
    ]),
  ),
  inTest(
    'world/operators',
    'is idle',
    rule('a copy that is gone is not said to lack nothing', ['node/api/cluster-admin', '«records > 0» ||', 'true']),
  ),
  rule(
    'the name of a topic is checked',
    ['node/api/text', "«checkName('topic', topic)»;\n        await", '0'],
    ['node/topics', '«checkNewTopicName(topic, this.#catalog.topics.keys())»', '0'],
  ),
  inTest(
    'world/operators',
    'was trimmed',
    rule('a node reads from others what its copy lacks', [
      'node/api/text',
      '«new Set([node, holder, ...copies])»',
      '[node]',
    ]),
  ),
  inTest(
    'world/operators',
    'could not reach',
    rule(
      'a node does not advertise what is no destination',
      ['node/membership/joining', '«requireReachable(own.host, join)»;', '0'],
      ['node/membership/joining', '«isWildcard(own) || isWildcard(host)»', 'false'],
    ),
  ),
  inTest(
    'world/operators',
    'does not exist',
    rule('a name that does not exist is named', ['net/connection', "«systemErrorCode(last) === 'ENOTFOUND'»", 'false']),
  ),
  inTest(
    'world/operators',
    'several addresses',
    rule('of a name with several addresses the last error counts', [
      'net/connection',
      '«isError(error)» && errorsOf',
      'false',
    ]),
  ),
  rule('a node whose own actor has ended ends too', [
    'node/cluster-node',
    'if («this.#closing === undefined»)\n                this.#standing.end',
    'false',
  ]),
  rule('a log that cannot be written ends no node', [
    '@command/output/line-log',
    '«this.#onFailed(error)»',
    '(() => { throw error })()',
  ]),
  rule('lines that nobody reads are dropped', [
    '@command/output/line-log',
    '«this.#waiting.length < this.#system.linesMax»',
    'true',
  ]),

  // No simulated node has a process, a terminal or a command line.
  inTest(
    'nodes/hosts',
    'terminal has gone',
    rule('SIGHUP is as SIGTERM', ['@command/context', "process.on(«'SIGHUP'»", "'none'"]),
  ),
  inTest(
    '../../command/test/node-log',
    'terminal is stopped',
    rule('a terminal is written to without waiting', ['@command/output/line-log', '«!isFile(2)»', 'false']),
  ),
  inTest(
    'nodes/hosts',
    'IPv6',
    rule('an address of IPv6 is printed in brackets', ['net/addresses', "«host.includes(':')»", 'false']),
  ),
  inTest(
    'text/flow',
    'both addresses',
    rule('a node listens at both addresses of localhost', ['net/open-port', "«host === 'localhost'»", 'false']),
  ),
  inTest(
    '@command/ask',
    'say that they wait',
    rule('a command says what it waits for', ['@command/text-protocol/ask', '}, «PATIENCE_MS»)', '1e9']),
  ),
  inTest(
    '../../command/test/text',
    'option values',
    rule('seconds have a bound', ['@command/options/option-values', '«seconds > SECONDS_MAX»', 'false']),
  ),

  // Faults that the simulation itself has found.
  inStory(
    'between two of them',
    rule('requests keep their order behind a new topic', [
      'node/topics',
      'before = «this.#required.get(topic)»',
      'undefined',
    ]),
  ),
  inStory(
    'at the same moment',
    rule(
      'two removals at once see each other',
      ['raft/members', '«change.after !== log.lastIndex»', 'false'],
      ['node/api/cluster-admin', '«looked !== copiesOf(catalog)»', 'false'],
    ),
  ),
  inStory(
    'cannot write the metadata',
    rule('who cannot write the metadata loses its leases', [
      'node/cluster-node',
      'this.isWell && «this.#peerObstacle === undefined»',
      'true',
    ]),
  ),
  inStory(
    'is silent at first',
    rule('a node that forgot --join is told so later', [
      'node/membership/joining',
      '«astray !== undefined» && isDoubtful',
      'false',
    ]),
  ),
  inTest(
    'controller/raft-store',
    'a write has failed',
    rule('a write of the journal that has failed is not synced', [
      'controller/raft-store',
      'for written.\n            this.#hasFailed = «true»',
      'false',
    ]),
  ),
  inTest(
    'nodes/failure-detector',
    'was removed',
    rule('a removed node is not dialled any more', [
      'node/membership/failure-detector',
      '|| «catalog.isRemoved(Number(id))»',
      'false',
    ]),
  ),
  inTest(
    'replication/replica-log',
    'its disk fails',
    rule('a copy closes though its disk fails', [
      'replication/storage/replica-log',
      '«this.#reader.close()»;\n        try',
      'this.#log.close()',
    ]),
  ),
  inTest(
    'metadata/catalog',
    'from a snapshot',
    rule('a snapshot of the metadata begins no lease anew', [
      'metadata/catalog',
      '«(chain.at(-1)?.number ?? 0) > newest»',
      'true',
    ]),
  ),
  inTest(
    'replication/replica-log',
    'directory is gone',
    rule('a copy knows that it had records, also after a loss of power', [
      'replication/storage/synced-offset',
      '«this.#isKept» || offset',
      'true',
    ]),
  ),
  inStory(
    'a lease: drained',
    rule('a holder that follows itself has everything on its own disk', [
      'replication/handover',
      'return «complete».includes(node) ?',
      'copies',
    ]),
  ),
  inStory(
    'though it is drained',
    rule('drained nodes take new topics where no other can', ['node/topics', '«fit.length > 0»', 'true']),
  ),
  inStory(
    'as it is read',
    rule('a copy tells its holder of damage', ['replication/replica', '«this.#role.damaged(node)»', '0']),
  ),
  inStory(
    'first read',
    rule('a read that fails loses no entry', [
      'node/api/gets',
      "«systemErrorCode(error) === 'SEGMENT_CORRUPT'»",
      'true',
    ]),
  ),
  inStory(
    'before a restart',
    rule('an answer to an earlier life acknowledges nothing', [
      'node/api/puts',
      '«namelessProducer(options.machine)»',
      '2 ** 52',
    ]),
  ),
  inTest(
    'world/operators',
    'that it is given later',
    rule('a node that is alone says that --join is silent', [
      'node/membership/joining',
      '«isDoubtful && !isTold»',
      'false',
    ]),
  ),
  inTest(
    'nodes/peer-group',
    'leaves no error behind',
    rule('a leader may end while it gives the lead away', [
      'node/membership/raft-voters',
      'void «this.giveLead().catch(() => { })»',
      'this.giveLead()',
    ]),
  ),
  inTest(
    'world/limits',
    'a thousand readers',
    rule('readers that wait keep no record out', [
      'replication/replica.actor',
      'overlapMax: «Number.MAX_SAFE_INTEGER»',
      '1000',
    ]),
  ),
  inTest(
    'world/limits',
    'pauses that grow',
    rule('pauses behind refusals grow', ['node/api/puts', 'backoffMs(«this.#rests++», REST_MS_MIN', '0']),
  ),
  inTest(
    'world/limits',
    'last of the repeats',
    rule('a holder remembers a repeat once', ['replication/partition-leader', 'if («earlier >= 0»)', 'false']),
  ),
  inTest(
    'world/limits',
    'in large pieces',
    rule('cursors are read in large pieces', ['groups/coordinator-cursors', 'this.#readTo, «PIECE_BYTES»)', '1']),
  ),
  inTest(
    'world/operators',
    'have all moved',
    rule('a node tells each address where it is', [
      'node/cluster-node',
      'of «[...this.#options.join, ...this.#options.peers]»',
      'this.#options.join',
    ]),
  ),
  ofPrograms('a consumer hears of its share', [
    'groups/coordinator/cluster-groups',
    '«this.#links.notify(member.thread, id)»',
    'undefined',
  ]),
  ofPrograms('a release reaches the keeper', [
    'groups/coordinator/cluster-groups',
    'released: «[...earlier, ...releases]»',
    'earlier',
  ]),
  ofPrograms('a member that leaves says so', [
    'groups/coordinator/cluster-groups',
    'if («this.#members.delete(id)»)',
    '!this.#members.delete(id)',
  ]),
  ofPrograms('an end is followed', ['forward/forwarding-loop', '«this.#attention.take(this.#follow)»', 'undefined']),
  ofPrograms('an end never goes back', ['forward/forwarding-loop', 'if («offset <= shared.durableOffset»)', 'false']),
  ofPrograms('a reader asks for the end', [
    'forward/forwarding-loop',
    '«this.#moveEnds(partition, ends)»',
    'undefined',
  ]),
  ofPrograms('a fetch ends where the reader does', [
    'forward/forwarding-loop',
    '«batchBaseOffset(region, at) < highWatermark»',
    'true',
  ]),
  ofPrograms('a new thread follows again', [
    'forward/forwarding-loop',
    '«setBit(memory.words, writerAt(writer) + WRITER_ATTENTION_AT, place.slot)»',
    'undefined',
  ]),
  ofPrograms('a new thread sends what is in the lanes', [
    'forward/forwarding-loop',
    '«this.#ready.set(lane)»',
    'undefined',
  ]),
  ofPrograms('a new thread doubts what is in the lanes', [
    'forward/forwarding-loop',
    'isResumed: «this.#resumed.delete(id)»',
    'false',
  ]),
  ofPrograms("a lane's next life is taken anew", ['forward/forwarding-loop', 'if («known?.lane.isAlive»)', 'known']),
  inTest(
    'programs/programs',
    'has not seen yet',
    ofPrograms('a stop takes all lanes', ['forward/forwarding-loop', 'for («this.#poll()»; ', 'undefined']),
  ),
  inTest(
    'programs/programs',
    'waits for its next attempt',
    ofPrograms('a stop waits for the next attempt', [
      'forward/forwarded-lane',
      'return «this.#doubts.length === 0» &&',
      'this.#sent.length === 0',
    ]),
  ),
  ofPrograms('a consumer gives a partition up', ['groups/consumer-session', 'if («releases.length > 0»)', 'false']),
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
    'to upload',
    rule('an upload is progress', ['net/calls/open-calls', '«bytes < open.endBytes»', 'false']),
  ),
  inTest(
    'programs/slow-lines',
    'to download',
    rule('a download is progress', ['net/link', '«this.#events.onReceiving()»', 'undefined']),
  ),
  inTest(
    'programs/slow-lines',
    'to replicate',
    rule('replication is progress', ['net/link', '«this.#events.onReplicating(partition)»', 'undefined']),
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
    'without offsets',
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
    'has cancelled',
    ofBank('a drained partition is released', [
      'log/groups/consumer-session',
      '!share.isRevoked && «!this.#isDraining(number)»',
      'true',
    ]),
  ),
  inBankStory(
    'cannot be granted',
    ofBank(
      "the coordinator does not hold a member's heartbeat",
      [
        'groups/coordinator',
        'const attendance = «this.#look(state, member)»',
        '(await member.group?.group.share(state.id), this.#look(state, member))',
      ],
      ['client/heartbeats', '.catch(«unlessDropped»)', 'undefined'],
    ),
  ),
  inBankStory(
    'trimmed by hand',
    ofBank('only the metadata says where a partition begins', [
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
    'begin late',
    rule('a trimmed leader starts no replica late', ['replication/replicator', '(«log.base <= trimmed» ||', 'true']),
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
    rule('a lone replica takes a second one at once', [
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
    'at one moment',
    ofBank(
      'a backup is one cut',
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
  ...HOST_WAL_RULES,
  ...REPLICA_WAL_RULES,
  ...ROUTE_RULES,
  ...THREAD_RULES,
  ...BALANCING_RULES,
  ...ENTITY_RULES,
  ...TLS_RULES,
  ...DENIAL_RULES,
  ...SECURING_RULES,
  ...SECURE_STATES_RULES,
  ...STORE_TIER_RULES,
  ...KAFKA_ADMIN_RULES,
  ...KAFKA_CURSORS_RULES,
  ...KAFKA_GROUPS_RULES,
  ...KAFKA_NODE_RULES,
  ...KAFKA_PRODUCERS_RULES,
  ...KAFKA_RECORDS_RULES,
  ...KAFKA_WIRE_RULES,
  ...EACH_RULES,
  ...GROUP_ADMIN_RULES,
  ...TOPIC_ADMIN_RULES,
  ...BANK_RULES,
  ...TRACING_RULES,
  ...ENTITY_VERSION_RULES,
  ...REMINDER_RULES,
  ...SCHEDULING_RULES,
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
