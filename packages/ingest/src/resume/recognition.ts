import { readdir, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { nameUnpacked } from '../format.js'
import { listed } from '../listed.js'
import { invalid } from '../options.js'
import { hasLogName, isSameLog, originalOf } from '../rotation.js'
import { BEGINNING_BYTES_MAX, FileIdentity } from './file-identity.js'
import type { SourceFile } from './ingested-files.js'
import { isPackedFrom, type PackedLog } from './packed-log.js'

/** Gzip files that were completely ingested and need not be read, each with its stored entry. */
export type SkippedFiles = ReadonlyMap<PackedLog, SourceFile>

export async function skippedOf(
  packed: readonly PackedLog[],
  files: readonly FileIdentity[],
  sources: readonly SourceFile[],
): Promise<SkippedFiles> {
  const skipped = new Map<PackedLog, SourceFile>()
  if (packed.length === 0) return skipped
  const { left } = await match(files, sources)
  for (const log of packed) {
    const source = [...left].find((other) => isPackedFrom(log, other))
    if (source === undefined) continue
    skipped.set(log, source)
    left.delete(source)
  }
  return skipped
}

/** Matches each file with a stored entry whose bytes are a prefix of the file, if there is one. */
async function match(
  files: readonly FileIdentity[],
  sources: readonly SourceFile[],
): Promise<{ found: (SourceFile | undefined)[]; left: Set<SourceFile> }> {
  const continued: SourceFile[][] = []
  for (const file of files) continued.push(await sourcesOf(file, sources))
  const left = new Set(sources)
  const found = files.map((): SourceFile | undefined => undefined)
  const take = async (isMatch: (file: FileIdentity, source: SourceFile) => boolean | Promise<boolean>) => {
    for (const [index, file] of files.entries()) {
      for (const source of continued[index]) {
        if (found[index] !== undefined || !left.has(source) || !(await isMatch(file, source))) continue
        found[index] = source
        left.delete(source)
      }
    }
  }
  // If several files have the same bytes, match each to its own entry, by inode and then by path.
  await take((file, source) => file.inode === source.inode)
  await take((file, source) => file.path === source.path)
  await take(async (file, source) => isSameLog(file, source) || !(await isInPlace(source)))
  return { found, left }
}

/**
 * Finds each file's entry from earlier runs (undefined for a new file). Files are matched by content, so a renamed log resumes under its
 * new name, and a file with the old name may be new. Throws if a match is ambiguous, or a partly ingested file seems to be missing.
 */
export async function recognise(
  files: readonly FileIdentity[],
  skipped: SkippedFiles,
  sources: readonly SourceFile[],
): Promise<(SourceFile | undefined)[]> {
  const taken = new Set(skipped.values())
  const { found, left } = await match(
    files,
    sources.filter((source) => !taken.has(source)),
  )
  const named = [...files, ...[...skipped.keys()].map(({ input }) => ({ path: resolve(input.path!) }))]
  for (const [index, file] of files.entries()) {
    if (found[index] !== undefined || file.isBlank) continue
    found[index] = await longerCopy(file, left)
    if (found[index] !== undefined) left.delete(found[index])
  }
  for (const [index, file] of files.entries()) {
    if (found[index] !== undefined || file.isBlank) continue
    await checkCopy(file, files)
    await checkTwin(file, files)
    const former = sources.findLast(({ path }) => path === file.path)
    if (former !== undefined && left.has(former)) await checkReplaced(file, former, named)
  }
  return found
}

/** The entries whose bytes are a prefix of the file, longest first and then newest first. */
async function sourcesOf(file: FileIdentity, sources: readonly SourceFile[]): Promise<SourceFile[]> {
  const found: SourceFile[] = []
  for (const source of sources) if (file.mayContinue(source) && (await file.continues(source))) found.unshift(source)
  return found.sort((left, right) => right.bytes - left.bytes)
}

/** Whether the ingested file is still at its path. If so, another file with the same bytes is a copy, not a rename. */
async function isInPlace(source: SourceFile): Promise<boolean> {
  return (await (await FileIdentity.at(source.path))?.continues(source)) ?? false
}

/**
 * Finds the entry for a log that was rotated by copying and truncating. Lines written between those two steps are missing from the copy, so
 * the entry may be longer than the file. Verification checks that the remaining lines match.
 */
async function longerCopy(file: FileIdentity, left: ReadonlySet<SourceFile>): Promise<SourceFile | undefined> {
  const log = originalOf(file.path)
  if (log === file.path) return undefined
  for (const source of left) {
    // All files with a hole begin alike, but only copies have the same hole.
    const { holeBytes = file.holeBytes } = source.reading
    const isAlike = source.bytes > file.bytes && holeBytes === file.holeBytes && file.beginsLike(source)
    if (source.path === log && isAlike && !(await isInPlace(source))) return source
  }
  return undefined
}

/** Throws if a rotated log duplicates the beginning of the current log, which happens in the middle of a rotation. */
async function checkCopy(file: FileIdentity, files: readonly FileIdentity[]): Promise<void> {
  const path = originalOf(file.path)
  const log = path === file.path ? undefined : files.find((other) => other.path === path)
  if (!log || !(await log.continues(await file.upTo(file.bytes)))) return
  // A short file may have only the banner with which each file of this log begins.
  if (file.bytes <= BEGINNING_BYTES_MAX && (await isOlder(file, log))) return
  throw changed(
    `all of ${file.path} is also at the beginning of ${log.path}`,
    'run this again if the log is being copied right now; otherwise ingest the first file alone without --resume, then resume both',
  )
}

/** Whether `file` was created before `log`, and so is no copy of it. Where the time of creation is unknown, Node reports 0 or `ctime`. */
async function isOlder(file: FileIdentity, log: FileIdentity): Promise<boolean> {
  const [older, newer] = await Promise.all([file, log].map(({ path }) => stat(path).catch(() => undefined)))
  if (older?.ino !== file.inode || newer?.ino !== log.inode) return false
  return older.birthtimeMs < newer.birthtimeMs && older.birthtimeMs !== older.ctimeMs
}

/** Throws if a file and its `.gz` counterpart have the same records, as during compression or after `gzip --keep`. */
async function checkTwin(file: FileIdentity, files: readonly FileIdentity[]): Promise<void> {
  const twin = files.find(({ path }) => path === `${file.path}.gz` || `${path}.gz` === file.path)
  if (twin === undefined || twin.bytes === 0) return
  const [shorter, longer] = file.bytes <= twin.bytes ? [file, twin] : [twin, file]
  if (!(await longer.continues(await shorter.upTo(shorter.bytes)))) return
  throw changed(
    `${file.path} and ${twin.path} have the same records`,
    'run this again if one is being compressed right now; otherwise name only one of them',
  )
}

/**
 * Checks a file that has replaced an ingested file at the same path. Throws unless it is a new log and the old log no longer exists.
 * A file is a log if its name says so, or if it has rotated files.
 */
async function checkReplaced(
  file: FileIdentity,
  former: SourceFile,
  files: readonly { path: string }[],
): Promise<void> {
  const named = new Set(files.map(({ path }) => path))
  const directory = dirname(file.path)
  const others = (await readdir(directory)).filter((name) => {
    const path = join(directory, name)
    return !named.has(path) && isSameLog({ path: nameUnpacked(path) }, file)
  })
  const isLog = hasLogName(file.path) || files.some((other) => other.path !== file.path && isSameLog(other, file))
  if (others.length === 0 && !isLog) {
    throw changed(`${file.path} is no longer the file that was being ingested`, 'ingest it without --resume')
  }
  // The former log no longer exists, so there is no point in asking the user to add it to the run.
  if (others.length === 0) return
  throw changed(
    `${file.path} is a new log, and the former one may have more than the ${former.bytes} bytes that were ingested`,
    `name the renamed files too (${listed(others)}; decompressed, unless they are gzip), as in ${basename(file.path)}*, or run this again if they were renamed just now, or ingest the new log once without --resume`,
  )
}

export function changed(what: string, todo: string): Error {
  return invalid('resume', `${what}; ${todo}. Nothing was written`)
}
