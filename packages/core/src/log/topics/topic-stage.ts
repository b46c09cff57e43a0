// Creates a topic with two syncs in a row. Created in place, it takes four, and four more for each partition.
//
//   1. `stageTopic` writes its settings and its partitions' states into the stage, and syncs nothing.
//   2. The caller syncs all of that at once.
//   3. `maybeCommitStage` creates a note, and renames the stage to the topic's name.
//   4. `syncIfCommitted` syncs the namespace, and removes the note.
//
// The stage and the note are named like deleted topics. So all releases ignore them, and the next writer syncs the namespace and removes
// them: see `TopicStore.finishDeletions`. A namespace has one stage, so the caller must create one topic at a time.
//
// Invariant: while a committed topic's name may not be durable, its note exists.

import path from 'node:path'
import { encodePartitionState, STATE_NONE } from '../../format/partition-state.js'
import type { FileSystem, Unsynced } from '../../storage/file-system.js'
import { STATE_FILE } from '../state-file.js'
import { CONFIG_FILE, encodeSettings } from './topic-file.js'
import { DELETED_PREFIX, type TopicConfig } from './topic-store.js'

// No topic's name begins with a dot.
const stageOf = (namespace: string): string => path.join(namespace, `${DELETED_PREFIX}.new`)
const noteOf = (namespace: string, topic: string): string => path.join(namespace, `${DELETED_PREFIX}.unsynced-${topic}`)

/** Returns what must be synced. Returns undefined if the file system cannot stage, or if the topic has a folder, which may be a mount point. */
export function stageTopic(fs: FileSystem, namespace: string, config: TopicConfig): Unsynced | undefined {
  if (fs.makeUnsyncedDirectory === undefined || fs.exists(path.join(namespace, config.name))) return undefined
  const stage = stageOf(namespace)
  const unsynced: Unsynced = { files: [], directories: [] }
  const addFolder = (folder: string, name: string, bytes: Uint8Array): void => {
    fs.makeUnsyncedDirectory!(folder)
    const file = fs.open(path.join(folder, name), 'create')
    try {
      file.write(bytes, 0, bytes.length, 0)
    } finally {
      file.close()
    }
    unsynced.files.push(path.join(folder, name))
    unsynced.directories.push(folder)
  }
  dropTopicStage(fs, namespace)
  addFolder(stage, CONFIG_FILE, encodeSettings(config))
  const state = encodePartitionState(STATE_NONE)
  for (let partition = 0; partition < config.partitions; partition++)
    addFolder(path.join(stage, String(partition)), STATE_FILE, state)
  return unsynced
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
