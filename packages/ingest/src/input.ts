import { statSync } from 'node:fs'
import { lstat, open, stat } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { WalrusError } from '@walrus-log/core'
import { gzipContentBytes, gzipTrailerOf, isGzipDamage, isGzipTruncated } from './gzip.js'
import type { HeadSample } from './head-sample.js'

/** A file or stream to read records from. */
export interface Input {
  /** The name to show in messages. */
  name: string
  /** Null for standard input. */
  path: string | null
  /** Null if the size is not known until the input ends. */
  sizeBytes: number | null
  /** For a gzip file, the compressed size, set by `unpacked`. All other sizes and positions refer to the decompressed content. */
  gzipBytes?: number
  /** Identifies the file across renames. */
  inode: number | undefined
  /** The text encoding. If undefined, the input must look like UTF-8. */
  encoding: string | undefined
  /** Up to this position, an earlier version has stored invalid bytes as U+FFFD, so their records still count. Unused for UTF-8. */
  lenientTo?: number | undefined
  /** The records that `Screen` finds are stored: the file is a table read with `allRows`, or a release up to 0.9.0 has read it. */
  keepsStrays?: boolean | undefined
  /** The number of NUL bytes at the start, which are not read. `copytruncate` leaves them if the writer keeps its position. */
  holeBytes?: number | undefined
  /** Set by `openInput` for a file that is not compressed. */
  headSample?: HeadSample | undefined
  /** In ascending order. */
  seams?: readonly Seam[] | undefined
  /** Other names of the same file that the run was given. */
  aliases?: readonly string[] | undefined
}

/** A place where an earlier run ingested an unterminated line that has grown since. Reading `bytes` there ends that line, and repeats it. */
export interface Seam {
  position: number
  bytes: Uint8Array
}

/** The canonical name of an input's encoding. */
export const encodingOf = ({ encoding }: Pick<Input, 'encoding'>): string => new TextDecoder(encoding).encoding

export const STANDARD_INPUT = '-'

/** Inspects the named files, and refuses unreadable ones before anything is written. */
export async function findInputs(files: readonly string[], encoding: string | undefined): Promise<Input[]> {
  if (files.filter((file) => file === STANDARD_INPUT).length > 1) throw refused('standard input can be read only once')
  const inputs: Input[] = []
  for (const file of files) {
    if (file === STANDARD_INPUT) {
      inputs.push({ name: '<stdin>', path: null, sizeBytes: null, inode: undefined, encoding })
      continue
    }
    inputs.push({ name: file, path: file, ...(await checkFile(file)), encoding })
  }
  return inputs
}

/**
 * Keeps one input for each file that has several names, and prefers its own name to a symbolic link. Without `isResume`, a name that is
 * given twice is read twice.
 */
export async function withoutAliases(inputs: readonly Input[], isResume: boolean): Promise<Input[]> {
  const sharing = new Map<number, Input[]>()
  for (const input of inputs) if (input.inode) sharing.set(input.inode, [...(sharing.get(input.inode) ?? []), input])
  const kept: Input[] = []
  for (const input of inputs) {
    const names = await namesOf(input, sharing.get(input.inode ?? 0) ?? [])
    const [own = input] = names
    const aliases = names.map(({ name }) => name).filter((name) => name !== own.name)
    if (isResume ? input === own : input.name === own.name) kept.push({ ...input, aliases })
  }
  return kept
}

/** The candidates that are the same file as `input`, with symbolic links last. */
async function namesOf(input: Input, candidates: readonly Input[]): Promise<Input[]> {
  if (candidates.length < 2) return []
  // Equal inodes may be on different devices, or may have been rounded.
  const idOf = async ({ path }: Input): Promise<string> => {
    const { dev, ino } = await stat(path!, { bigint: true })
    return `${dev}/${ino}`
  }
  const [files, links]: Input[][] = [[], []]
  try {
    for (const other of candidates) {
      if ((await idOf(other)) !== (await idOf(input))) continue
      const names = (await lstat(other.path!)).isSymbolicLink() ? links : files
      names.push(other)
    }
  } catch {
    throw refused(`${input.name} was renamed while it was being opened: run this again`)
  }
  return [...files, ...links]
}

/** The size is null for pipes and other special files. */
async function checkFile(file: string): Promise<Pick<Input, 'sizeBytes' | 'inode'>> {
  try {
    const stats = await stat(file)
    if (stats.isDirectory()) throw refused(`${file} is a directory; name the files in it`)
    const unknown = { sizeBytes: null, inode: undefined }
    if (!stats.isFile()) return unknown
    const handle = await open(file, 'r')
    try {
      // Virtual files, as in /proc, report a size of 0 although they have content.
      const isVirtual = stats.size === 0 && (await handle.read(Buffer.alloc(1), 0, 1, 0)).bytesRead > 0
      return isVirtual ? unknown : { sizeBytes: stats.size, inode: stats.ino }
    } finally {
      await handle.close()
    }
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (error instanceof WalrusError) throw error
    if (code === 'ENOENT') throw refused(`there is no file ${file}`)
    if (code === 'EACCES' || code === 'EPERM') throw refused(`${file} cannot be read: permission denied`)
    throw refused(`${file} cannot be read: ${message}`)
  }
}

/**
 * For a gzip file, returns an input that describes its content. The checksum is at the end, so the file is decompressed once in advance;
 * otherwise corrupt records could be stored before the corruption is noticed.
 */
export async function unpacked(input: Input, signal: AbortSignal | undefined): Promise<Input> {
  const { name, path, sizeBytes, gzipBytes } = input
  if (path === null || sizeBytes === null || gzipBytes !== undefined) return input
  if ((await gzipTrailerOf(path, sizeBytes)) === undefined) return input
  try {
    return { ...input, sizeBytes: await gzipContentBytes(path, sizeBytes, signal), gzipBytes: sizeBytes }
  } catch (error) {
    if (!isGzipDamage(error)) throw error
    const problem = isGzipTruncated(error)
      ? 'is a truncated gzip file: wait until it is complete, or get it again'
      : `is a corrupt gzip file (${(error as Error).message}): get it again`
    throw refused(`${name} ${problem}; zcat can recover the part before the damage`)
  }
}

function refused(message: string): WalrusError {
  return new WalrusError('INVALID_ARGUMENT', `${message}; nothing was written`, { field: 'files' })
}

/** The sample flight data from the npm package `vega-datasets`, which is installed in a clone of this repository. */
export function flightsInput(): Input {
  const file = 'data/flights-200k.json'
  try {
    // The package exports only its entry point. The data folder is a sibling of the entry point's folder.
    const entry = createRequire(import.meta.url).resolve('vega-datasets')
    const path = join(dirname(dirname(entry)), file)
    const { size: sizeBytes, ino: inode } = statSync(path)
    return { name: `vega-datasets/${file}`, path, sizeBytes, inode, encoding: undefined }
  } catch {
    throw refused("the default input, the flights of the package 'vega-datasets', is not installed: name a FILE, or -")
  }
}
