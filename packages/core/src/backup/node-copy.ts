import path from 'node:path'
import { isNodeFolder } from '../log/node-folder.js'
import { isKafkaProducer } from '../log/producers/kafka-producers.js'
import { REGISTRY_FILE, registryOfUnknownNames } from '../log/producers/producer-registry.js'
import { producersAt } from '../log/producers/producers-at.js'
import { encodeSettings } from '../log/topics/topic-file.js'
import { CONFIG_FILE, type TopicConfig } from '../log/topics/topic-store.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile, readWholeFile } from '../storage/publish-file.js'

const IDENTITY_FILE = 'node.json'
const IDENTITY_BYTES_MAX = 64 * 1024

export interface NodeFolder {
  /** Whether the node is the only one in its cluster, and so leads all partitions. */
  isAlone: boolean
  /** The object store that may hold the node's older records. */
  storeUrl?: string | undefined
}

/** Returns undefined if the folder does not belong to a cluster node. */
export function nodeFolderOf(fs: FileSystem, directory: string): NodeFolder | undefined {
  const file = path.join(directory, IDENTITY_FILE)
  if (!isNodeFolder(fs, directory)) return undefined
  // The folder holds a log that a cluster has adopted, but its node has not started yet.
  if (!fs.exists(file)) return { isAlone: true }
  const text = Buffer.from(readWholeFile(fs, file, IDENTITY_BYTES_MAX)).toString()
  try {
    type Identity = { node: number; isFounder: boolean; places?: object; store?: { url: string } }
    const { node, isFounder, places = {}, store } = JSON.parse(text) as Identity
    const ids = Object.keys(places).map(Number)
    return { isAlone: ids.length === 0 ? isFounder : ids.every((id) => id === node), storeUrl: store?.url }
  } catch {
    return { isAlone: false }
  }
}

/** Creates a topic in the backup in `directory`, with exactly the settings that the cluster has accepted. */
export function writeTopicConfig(fs: FileSystem, directory: string, config: TopicConfig): void {
  const folder = path.join(directory, config.name)
  fs.makeDirectory(folder)
  publishFile(fs, folder, CONFIG_FILE, encodeSettings(config))
}

/**
 * Writes a producer registry for a topic that was copied from a cluster. A single host needs the registry so that idempotent producers keep
 * their sequences. `ends` is indexed by partition.
 */
export function registerClusterProducers(fs: FileSystem, topicDirectory: string, ends: readonly number[]): void {
  let epochMax = 0
  let hasKafkaProducers = false
  for (const [partition, end] of ends.entries()) {
    const directory = path.join(topicDirectory, String(partition))
    if (!fs.exists(directory)) continue
    for (const { id, epoch } of producersAt(fs, directory, end) ?? []) {
      if (isKafkaProducer(id, epoch)) hasKafkaProducers = true
      else epochMax = Math.max(epochMax, epoch)
    }
  }
  if (epochMax > 0 || hasKafkaProducers)
    publishFile(fs, topicDirectory, REGISTRY_FILE, registryOfUnknownNames(ends.length, epochMax))
}
