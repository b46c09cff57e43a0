// Locates and reads the WAL's files, and maps tickets to writers.

import path from 'node:path'
import { Region } from '../../format/region.js'
import { decodeWalFile, WAL_FILE_BYTES_MAX, type WalEntry } from '../../format/wal-file.js'
import type { FileSystem } from '../../storage/file-system.js'
import { retryIfRemoved } from '../../storage/publish-file.js'

/** The WAL's folder in the namespace's directory. It cannot clash with a topic, since no version has allowed topic names to begin with a dot. */
export const WAL_FOLDER = '.wal'

/** A ticket is `writer * TICKETS_PER_WRITER + serial`, so it identifies the files that hold its entries. */
export const TICKETS_PER_WRITER = 2 ** 40
export const WAL_WRITERS_MAX = 2 ** 12

export const writerOf = (ticket: number): number => Math.floor(ticket / TICKETS_PER_WRITER)

export const namespaceOf = (partitionDirectory: string): string => path.join(partitionDirectory, '..', '..')

export interface WalFileName {
  file: string
  writer: number
  id: number
}

export const walFilePath = (namespace: string, writer: number, id: number): string =>
  path.join(namespace, WAL_FOLDER, `${writer}-${id}`)

/** Releases 0.6.0 to 0.9.0 left this file, with a frame of an unknown version, to keep older ones out. */
const BARRIER_FILE = '9999-0'

/** The WAL files of all writers. */
export function listWalFiles(fs: FileSystem, namespace: string): WalFileName[] {
  const folder = path.join(namespace, WAL_FOLDER)
  if (!fs.exists(folder)) return []
  const files: WalFileName[] = []
  for (const name of fs.list(folder).sort()) {
    const match = /^(\d{1,4})-(\d{1,10})$/.exec(name)
    if (match !== null && name !== BARRIER_FILE)
      files.push({ file: path.join(folder, name), writer: Number(match[1]), id: Number(match[2]) })
  }
  return files
}

/** The contents of one writer's files. */
export interface WalContents {
  files: string[]
  /** The writes, by ticket. Their order does not matter, because no byte of a segment is written twice under one ticket. */
  writes: Map<number, WalEntry[]>
  /** Frames that were synced and are no longer intact. Any of the writer's tickets may have had entries in them. */
  damage: { file: string; position: number }[]
}

/** Reads a writer's files. With `ticket`, keeps only that ticket's writes. Throws `FORMAT_VERSION`. */
export function readWal(fs: FileSystem, namespace: string, writer: number, ticket?: number): WalContents {
  return retryIfRemoved(() => readOnce(fs, namespace, writer, ticket))
}

function readOnce(fs: FileSystem, namespace: string, writer: number, ticket: number | undefined): WalContents {
  const contents: WalContents = { files: [], writes: new Map(), damage: [] }
  const keep = (entry: WalEntry): void => {
    if (ticket !== undefined && entry.ticket !== ticket) return
    let writes = contents.writes.get(entry.ticket)
    if (writes === undefined) {
      writes = []
      contents.writes.set(entry.ticket, writes)
    }
    if (entry.bytes.length > 0) writes.push(entry)
  }
  for (const { file, id } of listWalFiles(fs, namespace).filter((name) => name.writer === writer)) {
    const { entries, position } = readEntries(fs, file, id)
    entries.forEach(keep)
    contents.files.push(file)
    if (position !== undefined) contents.damage.push({ file, position })
  }
  return contents
}

/**
 * `position` is the first damage. A running writer overwrites zeros, so a read can miss one frame and find the next. The missed frame is
 * complete by then, and only damage that a second read finds at the same position is real.
 */
function readEntries(fs: FileSystem, file: string, id: number): { entries: WalEntry[]; position: number | undefined } {
  for (let suspected: number | undefined; ;) {
    const entries: WalEntry[] = []
    const position = decodeWalFile(readFile(fs, file), id, file, (entry) => entries.push(entry))
    if (position === undefined || position <= (suspected ?? -1)) return { entries, position }
    suspected = position
  }
}

function readFile(fs: FileSystem, file: string): Region {
  const handle = fs.open(file, 'read')
  try {
    const bytes = Math.min(handle.size(), WAL_FILE_BYTES_MAX)
    const region = Region.allocate(bytes)
    handle.read(region.u8, 0, bytes, 0)
    return region
  } finally {
    handle.close()
  }
}
