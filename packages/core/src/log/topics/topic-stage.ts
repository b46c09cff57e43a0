// Creates a topic with three syncs, and two more for each partition. Created in place, it takes four, and four more for each partition.
//
//   1. `stageTopic` writes its settings and its partitions' states into the stage, and then syncs them.
//   2. `maybeCommitStage` creates a note, and renames the stage to the topic's name.
//   3. `syncIfCommitted` syncs the namespace, and removes the note.
//
// The stage and the note are named like deleted topics. So all releases ignore them, and the next writer syncs the namespace and removes
// them: see `TopicStore.finishDeletions`. A namespace has one stage, so the caller must create one topic at a time.
//
// Invariant: while a committed topic's name may not be durable, its note exists.

import path from 'node:path'
import { encodePartitionState, STATE_NONE } from '../../format/partition-state.js'
import type { FileSystem } from '../../storage/file-system.js'
import { STATE_FILE } from '../state-file.js'
import { CONFIG_FILE, encodeSettings } from './topic-file.js'
import { DELETED_PREFIX, type TopicConfig } from './topic-store.js'

// No topic's name begins with a dot.
const stageOf = (namespace: string): string => path.join(namespace, `${DELETED_PREFIX}.new`)
const noteOf = (namespace: string, topic: string): string => path.join(namespace, `${DELETED_PREFIX}.unsynced-${topic}`)

/**
 * Returns false if the file system cannot stage, if the topic has a folder, which may be a mount point, or after any fault. Creating the
 * topic in place then reports a lasting fault, and needs less room.
 */
export function stageTopic(fs: FileSystem, namespace: string, config: TopicConfig): boolean {
  const stage = stageOf(namespace)
  const state = encodePartitionState(STATE_NONE)
  const files: [file: string, bytes: Uint8Array][] = [[path.join(stage, CONFIG_FILE), encodeSettings(config)]]
  for (let partition = 0; partition < config.partitions; partition++)
    files.push([path.join(stage, String(partition), STATE_FILE), state])
  try {
    if (fs.makeUnsyncedDirectory === undefined || fs.exists(path.join(namespace, config.name))) return false
    dropTopicStage(fs, namespace)
    for (const [name, bytes] of files) {
      fs.makeUnsyncedDirectory(path.dirname(name))
      const file = fs.open(name, 'create')
      try {
        file.write(bytes, 0, bytes.length, 0)
        file.sync()
      } finally {
        file.close()
      }
    }
    // With a journaling file system, the syncs above have left little for these to write.
    for (const [name] of files) fs.syncDirectory(path.dirname(name))
    return true
  } catch {
    return false
  }
}

/** Gives the synced stage its topic's name. Returns false if that fails, as it does where folders cannot be renamed. */
export function maybeCommitStage(fs: FileSystem, namespace: string, topic: string): boolean {
  try {
    fs.makeUnsyncedDirectory!(noteOf(namespace, topic))
    fs.rename(stageOf(namespace), path.join(namespace, topic))
    return true
  } catch {
    return false
  }
}

/** Call it before a topic is opened, because the commit's thread may have died, or its sync may have failed. */
export function syncIfCommitted(fs: FileSystem, namespace: string, topic: string): void {
  const note = noteOf(namespace, topic)
  if (!fs.exists(note)) return
  fs.syncDirectory(namespace)
  fs.removeTree(note)
}

export function dropTopicStage(fs: FileSystem, namespace: string): void {
  if (fs.exists(stageOf(namespace))) fs.removeTree(stageOf(namespace))
}
