import { describe } from 'vitest'
import { actorTests } from './actors.js'
import { commandTests } from './command.js'
import { deliveryTests } from './deliveries.js'
import { groupTests } from './groups.js'
import { clusterHost, logHost } from './hosts.js'
import { joinedTests } from './joined.js'
import { clusterKeepingTests, keepingTests } from './keeping.js'
import { outageTests } from './outage.js'
import { programTests } from './programs.js'
import { recordTests } from './records.js'

// The same tests run on a log of this process and on a cluster. They are in one file, so that they share the cluster.

const cluster = clusterHost()

describe.each([logHost(), cluster])('with a $kind', (host) => {
  recordTests(host)
  keepingTests(host)
  groupTests(host)
  deliveryTests(host)
  actorTests(host)
})

describe('programs of a cluster', () => programTests(cluster))
describe('old records in a cluster', () => clusterKeepingTests(cluster))
describe('the command with --cluster', () => commandTests(cluster))
describe('a cluster that is away', () => outageTests(cluster))
describe('a program that is a node', joinedTests)
