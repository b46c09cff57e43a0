import { describe } from 'vitest'
import { actorTests } from './actors.js'
import { blockedTests } from './blocked.js'
import { bufferTests } from './buffers.js'
import { commandTests } from './command.js'
import { deliveryTests } from './deliveries.js'
import { groupAdminTests, groupCommandTests } from './group-admin.js'
import { groupTests } from './groups.js'
import { clusterHost, type Host, logHost, securedHost, sharedLogHost } from './hosts.js'
import { joinedTests } from './joined.js'
import { outageTests } from './outage.js'
import { pauseTests } from './pauses.js'
import { producerTests } from './producers.js'
import { programTests } from './programs.js'
import { queueTests } from './queues.js'
import { recordTests } from './records.js'
import { requestTests } from './requests.js'
import { clusterRetentionTests, retentionTests } from './retention.js'
import { schedulingTests } from './scheduling.js'
import { securedOperationTests, securedTests } from './secured.js'
import { fullOutputTests, stageTests } from './stages.js'
import { clusterEntityTests, storedEntityTests } from './stored-entities.js'
import { clusterTopicAdminTests, topicAdminTests } from './topic-admin.js'
import { tracingTests } from './tracing.js'

// The same tests run against an embedded log, a shared log, a cluster and a secured cluster. They are in one file so that they share the clusters.

const log = logHost()
const shared = sharedLogHost()
const cluster = clusterHost()
const secured = securedHost()

function sharedTests(host: Host): void {
  // These come first, because one of them backs up the whole log.
  describe('queues', () => queueTests(host))
  recordTests(host)
  describe('producers and options', () => producerTests(host))
  describe('the appends of overlapping requests', () => requestTests(host, host !== log))
  retentionTests(host)
  describe('buffers', () => bufferTests(host))
  groupTests(host)
  groupAdminTests(host)
  deliveryTests(host)
  stageTests(host)
  describe('pauses and lag', () => pauseTests(host))
  actorTests(host)
  storedEntityTests(host)
  tracingTests(host)
  describe('scheduled records', () => schedulingTests(host))
  describe('topic administration', () => topicAdminTests(host))
}

// These come first, because `walrus topics` reads the statistics of every topic.
describe('the command with --cluster', () => commandTests(cluster))
describe.each([log, shared])('with a $kind', sharedTests)
describe.each([cluster, secured])('with a $kind', { tags: 'deep' }, sharedTests)
describe('buffers in the test kit', () => bufferTests('test kit'))
describe('producers and options in the test kit', () => producerTests('test kit'))
describe('queues in the test kit', () => queueTests('test kit'))

describe.each([log, shared, cluster])('a blocked member with a $kind', blockedTests)
describe.each([log, shared, cluster])('a full output with a $kind', { tags: 'deep' }, fullOutputTests)
describe('credentials', () => securedTests(secured))
describe('operations with credentials', { tags: 'deep' }, () => securedOperationTests(secured))
describe('cluster clients', () => programTests(cluster))
describe('trimming and deletion in a cluster', { tags: 'deep' }, () => clusterRetentionTests(cluster))
describe('topic administration in a cluster', { tags: 'deep' }, () => clusterTopicAdminTests(cluster))
describe('walrus group with --cluster', { tags: 'deep' }, () => groupCommandTests(cluster))
describe('entities in a cluster', () => clusterEntityTests(cluster))
describe('a cluster outage', { tags: 'deep' }, () => outageTests(cluster))
describe('an embedded node', joinedTests)
