import path from 'node:path'
import { isKafkaProducer } from '../log/producers/kafka-producers.js'
import { REGISTRY_FILE, registryOfUnknownNames } from '../log/producers/producer-registry.js'
import { producersAt } from '../log/producers/producers-at.js'
import { encodeSettings } from '../log/topics/topic-file.js'
import { CONFIG_FILE, type TopicConfig } from '../log/topics/topic-store.js'
import type { FileSystem } from '../storage/file-system.js'
import { publishFile } from '../storage/publish-file.js'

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
