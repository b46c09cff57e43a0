// Mutation rules for altering topics.

import { foundIn } from './world-rule.mjs'

const inCluster = foundIn('programs/added-partitions', 'added partitions: ')
const onHost = foundIn('@actors/log/added-partitions', 'added partitions: ')

/** @type {import('./world-rule.mjs').WorldRule[]} */
export const TOPIC_ADMIN_RULES = [
  inCluster('was fenced before', 'a producer is resumed only if it is not fenced', [
    'log/host/remote/forwarding-host',
    '«remote.slice(0, 1)»',
    '[]',
  ]),
  inCluster('outdated partition count', 'a named producer is opened in all partitions', [
    'log/host/remote/forwarding-host',
    '«place.partitions.length > partitions.length»',
    'false',
  ]),
  inCluster('only appends', 'a producer checks for new partitions', [
    'log/forward/forwarding-loop',
    '«!partition.place.isFixed»',
    'false',
  ]),
  inCluster('started at the end', 'a group reads them from their first record', [
    'cursor/consumer-group',
    'isAdded = «hasBegun»',
    'false',
  ]),
  inCluster('old topic handle', 'a read includes them', [
    'log/host/remote/forwarding-host',
    '«count <= ends.length»',
    'true',
  ]),
  inCluster('group member that does not send', 'a member without a count of partitions is assigned none', [
    'groups/coordinator',
    '«partitions > member.partitions»',
    'false',
  ]),
  foundIn('world/adoption', 'added partitions: ')('nodes that join', 'an adopted topic keeps its first lease number', [
    'node/topics',
    '«entry.leaseFirst ?? 1»',
    '1',
  ]),
  onHost('the next backup', 'running producers are registered in them', [
    'log/topics/topic-alter',
    '«config.partitions > existing.partitions»',
    'false',
  ]),
]
