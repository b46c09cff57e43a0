// Assembles the parts of a node that store and serve records: its data threads, its replicas, and the request handlers.

import { type ActorRef, defineActor } from '@walrus-log/actors'
import type { Actors, NodeMachine } from '../machine.js'
import type { Hello } from '../net/wire/messages.js'
import type { MaintenanceUser, ReplicaUser } from '../replication/replica-calls.js'
import { BackupApi } from './api/backup.js'
import { GroupApi } from './api/groups.js'
import { ProduceApi } from './api/produce.js'
import { ScheduleApi } from './api/schedule.js'
import { TextApi } from './api/text.js'
import { TokenApi } from './api/tokens.js'
import { TopicAdminApi } from './api/topic-admin.js'
import type { Traffic } from './dispatch.js'
import { MaintenanceQueue } from './maintenance-queue.js'
import type { Quorum } from './membership/quorum.js'
import type { NodeParts } from './node-parts.js'
import { type FilledNodeOptions, GONE_MS, limitsOf } from './options.js'
import { Replicas } from './replicas.js'
import { DataThreads } from './threads/data-threads.js'
import type { ColdReader } from './threads/thread-calls.js'
import { type ReplicaSetup, ThreadReplicas } from './threads/thread-replicas.js'
import type { StoreBinding } from './tier/store-binding.js'
import { Tier } from './tier/tier.js'
import { TopicOwners } from './topic-owners.js'
import { isOwnTopic, Topics } from './topics.js'

/** What exists before these parts start. */
export interface Surroundings {
  machine: NodeMachine
  settings: FilledNodeOptions
  setup: ReplicaSetup
  /** Of the node's log. */
  directory: string
  hello: Hello
  system: Actors
  user: ActorRef<ReplicaUser>
  traffic: Traffic
  majority: Quorum
  binding: StoreBinding | undefined
}

const CHORES_MAILBOX_BYTES = 16 * 1024 * 1024

/** Needs the connections, the metadata and the failure detector in `parts`. */
export function startDataParts(parts: NodeParts, surroundings: Surroundings): void {
  const { machine, settings, setup, directory, hello, system, user, traffic } = surroundings
  const { node, generation } = hello
  const queue = new MaintenanceQueue(machine)
  const choreUser = defineActor<MaintenanceUser>(
    () => ({
      tidy: (partition, folder, request) => {
        const tidied = queue.run(partition, 'tidy', folder, request)
        const { tier } = parts
        return tier && request.rolled.length > 0 ? tidied.finally(() => tier.sealed(partition)) : tidied
      },
      rewrite: (partition, folder, request) => queue.rewrite(partition, folder, request),
      stop: (partition) => void queue.stop(partition),
    }),
    { reentrant: true },
  )
  const chores = system.spawn(choreUser, { mailbox: { bytes: CHORES_MAILBOX_BYTES } })
  const shared = { machine, directory, user, chores }
  const place = { node, generation, thread: 0, threads: settings.threads ?? 1 }
  parts.main = new ThreadReplicas({ ...shared, ...place, setup, actors: system, outlet: traffic })
  parts.copies = new Replicas({
    machine,
    main: parts.main,
    chores: queue,
    catalog: parts.catalog,
    node,
    directory,
    watermarks: traffic.watermarks,
    hasStore: surroundings.binding !== undefined,
    limitsOf: (topic) =>
      limitsOf(settings, {
        isOwn: isOwnTopic(topic),
        copies: parts.catalog.topics.get(topic)?.copies ?? 1,
        syncMsMax: GONE_MS,
      }),
    propose: (partition, lease) => traffic.propose(partition, lease),
    onFailed: (partition, message) => traffic.copyFailed(partition, message),
    onLost: (partition) => parts.programs.appends.drop((call) => call.partition === partition),
    onKept: (topic, error) => traffic.upkeepFailed(topic, String((error as Error).message)),
  })
  startHandlers(parts, surroundings)
  const coldReader = defineActor<ColdReader>(() => ({ read: parts.door.methods.read }), {
    reentrant: true,
    overlapMax: Number.MAX_SAFE_INTEGER,
  })
  const cold = parts.tier && system.spawn(coldReader, { supervision: { onFailure: 'resume' } })
  parts.threads = new DataThreads({ ...parts, ...shared, system, settings, hello, cold })
  parts.security.addThreads(parts.threads)
}

function startHandlers(parts: NodeParts, surroundings: Surroundings): void {
  const { machine, directory, hello, majority, binding, traffic } = surroundings
  const { node, generation } = hello
  const isAlive = (id: number): boolean => parts.neighbours.isAlive(id)
  const topics = new Topics({ machine, metadata: parts.metadata, catalog: parts.catalog, node, isAlive })
  parts.topics = topics
  const onFailed = (partition: string, message: string): void => traffic.tierFailed(partition, message)
  parts.tier = binding && new Tier({ ...parts, machine, node, directory, binding, isAlive, onFailed })
  parts.owners = new TopicOwners(parts.catalog, () => parts.door)
  parts.backup = new BackupApi(machine, directory, parts)
  parts.keeping = new TopicAdminApi({ ...parts, machine, directory, majority })
  parts.door = new TextApi({
    machine,
    node,
    generation,
    links: parts.links,
    catalog: parts.catalog,
    metadata: parts.metadata,
    topics,
    copies: parts.copies,
    tier: parts.tier,
    majority,
    isAlive,
    here: () => parts.backup.writes,
    status: () => parts.peer.ask.status(),
  })
  parts.programs = new ProduceApi({
    owners: parts.owners,
    node,
    isAlive,
    machine,
    catalog: parts.catalog,
    topics,
    copies: parts.copies,
    tier: parts.tier,
    majority,
  })
  parts.groups = new GroupApi({ machine, node, majority, ...parts })
  const onScheduleFailed = (partition: string, message: string): void => traffic.upkeepFailed(partition, message)
  parts.schedule = new ScheduleApi({ machine, node, majority, parts, onFailed: onScheduleFailed })
  parts.tokens = new TokenApi({ ...parts, machine, node, majority, published: () => parts.security.published() })
}
