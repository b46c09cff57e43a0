import { actorsAsk, actorsFanIn, actorsRing, actorsSavina, actorsTell } from './actors.js'
import { actorsCalls } from './actors-calls.js'
import { actorsIdle, actorsMemory, actorsSkynet, actorsSpawn } from './actors-life.js'
import type { Case } from './case.js'
import { cluster } from './cluster.js'
import { compressed } from './compressed.js'
import { webConsole } from './console.js'
import { consume } from './consume.js'
import { deliveries } from './deliveries.js'
import { diskBytes } from './disk-bytes.js'
import { entities, entitiesRestart, remindersRestart } from './entities.js'
import { entitiesCluster } from './entities-cluster.js'
import { eventLoop } from './event-loop.js'
import { firstJobs } from './first-jobs.js'
import { heap } from './heap.js'
import { disk727, os100, os727 } from './ingest.js'
import { jobThreads } from './job-threads.js'
import { jobs } from './jobs.js'
import { kafka } from './kafka.js'
import { latency } from './latency.js'
import { manyPartitions } from './many-partitions.js'
import { nodeThreads } from './node-threads.js'
import { open } from './open.js'
import { paced } from './paced.js'
import { pipeline } from './pipeline.js'
import { queueAlone, queueShared } from './queue.js'
import { queueBacklog } from './queue-backlog.js'
import { queueFailures } from './queue-failures.js'
import { randomRead } from './random-read.js'
import { read } from './read.js'
import { scan } from './scan.js'
import { scheduling } from './scheduling.js'
import { security } from './security.js'
import { shared } from './shared.js'
import { sharedAppend } from './shared-append.js'
import { slowSyncs } from './slow-syncs.js'
import { small } from './small.js'
import { stageCpu, stageDelay, stageSpeed, subscriptionCpu } from './stages.js'
import { start } from './start.js'
import { store } from './store.js'
import { topicAppendCluster, topicAppendHost } from './topic-append.js'
import { topics } from './topics.js'
import { transformCluster, transformHost } from './transform.js'
import { followedCluster, followedHost, waitingCluster, waitingHost } from './waiting.js'
import { warmThreads } from './warm-threads.js'

/** All cases, in run order. */
export const CASES: readonly Case[] = [
  os727,
  os100,
  disk727,
  latency,
  consume,
  deliveries,
  transformHost,
  scheduling,
  webConsole,
  read,
  compressed,
  randomRead,
  scan,
  open,
  start,
  eventLoop,
  diskBytes,
  heap,
  topics,
  topicAppendHost,
  waitingHost,
  followedHost,
  shared,
  sharedAppend,
  jobs,
  queueShared,
  queueAlone,
  queueBacklog,
  queueFailures,
  firstJobs,
  jobThreads,
  stageSpeed,
  stageDelay,
  stageCpu,
  subscriptionCpu,
  paced,
  pipeline,
  slowSyncs,
  warmThreads,
  cluster,
  topicAppendCluster,
  waitingCluster,
  followedCluster,
  transformCluster,
  nodeThreads,
  security,
  store,
  kafka,
  manyPartitions,
  actorsTell,
  actorsAsk,
  actorsCalls,
  actorsFanIn,
  actorsRing,
  actorsSavina,
  actorsSkynet,
  actorsSpawn,
  actorsMemory,
  actorsIdle,
  entities,
  entitiesRestart,
  remindersRestart,
  entitiesCluster,
  small,
]
