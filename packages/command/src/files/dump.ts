// `walrus dump`: prints the contents of one segment, index or gaps file.

import { statSync } from 'node:fs'
import path from 'node:path'
import {
  type DumpItem,
  dumpGaps,
  dumpIndex,
  dumpSegment,
  type FileSystem,
  isLockHeld,
  logFlags,
  parseBaseOffset,
  viewTopic,
  WAL_FOLDER,
  WalCheck,
  WalrusError,
} from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { withFiles } from '../log/mirrored-log.js'
import { parseCount } from '../options/option-values.js'
import { itemAsJson, itemAsLine } from './dump-text.js'

interface DumpOptions {
  limit?: number
  json?: boolean
  batches?: boolean
}

export function addDump(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('dump')
    .description('print the contents of a segment (.log), index or gaps file; exit code 1 if it is damaged')
    .argument('<file>')
    .option('--limit <number>', 'stop after this many records', parseCount)
    .option('--batches', 'print batches without their records')
    .option('--json', 'print one JSON object per line')
    .action((file: string, options: DumpOptions) => action(() => dump(file, options, context)))
}

async function dump(file: string, options: DumpOptions, context: CommandContext): Promise<number> {
  if (!statSync(file, { throwIfNoEntry: false })?.isFile()) {
    throw new WalrusError('INVALID_ARGUMENT', `there is no file ${file}`, { field: 'file' })
  }
  // Refuse a write-ahead log file, because even an intact one would look corrupt if it were read as a segment.
  if (path.basename(path.dirname(path.resolve(file))) === WAL_FOLDER) {
    const message = `${file} is a write-ahead log, which dump does not decode; 'walrus verify ${logFlags(path.resolve(file, '..', '..'))}' checks it`
    throw new WalrusError('INVALID_ARGUMENT', message, { field: 'file' })
  }
  return withFiles(path.resolve(file, '..', '..', '..'), (fs) => printItems(fs, file, options, context))
}

async function printItems(
  fs: FileSystem,
  file: string,
  options: DumpOptions,
  { stdout }: CommandContext,
): Promise<number> {
  const show = options.json ? itemAsJson : (item: DumpItem) => itemAsLine(item, stdout.columns ?? 120)
  let isDamaged = false
  const end = acknowledgedEnd(fs, file)
  let left = options.limit ?? Number.POSITIVE_INFINITY
  for (const item of itemsOf(fs, file)) {
    // A write in progress is not damage.
    if (item.type === 'damage' && item.position >= end) continue
    if (item.type === 'damage' && !item.isGivenUp) isDamaged = true
    if ((item.type === 'record' || item.type === 'batch') && left <= 0) break
    if (item.type === 'record') left--
    if (item.type === 'record' && options.batches) continue
    await stdout.write(`${stdout.escaped(show(item))}\n`)
    if (stdout.isClosed) break
  }
  // Fail if some records are only in the write-ahead log, so that the printed segment is not mistaken for complete.
  if (end === Number.POSITIVE_INFINITY && parseBaseOffset(path.basename(file), '.log') !== undefined)
    new WalCheck(fs).require(path.dirname(path.resolve(file)), false)
  return isDamaged ? EXIT_FAILED : EXIT_OK
}

/** The end of the acknowledged data if another process is writing this segment, and otherwise infinity. */
function acknowledgedEnd(fs: FileSystem, file: string): number {
  const [partition, topic, directory] = [1, 2, 3].map((up) => path.resolve(file, ...Array(up).fill('..')))
  const everything = Number.POSITIVE_INFINITY
  try {
    if (!isLockHeld(directory)) return everything
    const { partitions } = viewTopic(fs, directory, path.basename(topic), true)
    const readable = partitions[Number(path.basename(partition))]?.readable
    return readable?.baseOffset === parseBaseOffset(path.basename(file), '.log') ? readable!.position : everything
  } catch {
    // The file is not part of a log.
    return everything
  }
}

/** Chooses the reader by the file's name, ignoring any suffix that a repair added. */
function itemsOf(fs: FileSystem, file: string): Iterable<DumpItem> {
  const name = path.basename(file)
  if (/\.index(\.|$)/.test(name)) return dumpIndex(fs, file)
  if (/\.gaps(\.|$)/.test(name)) return dumpGaps(fs, file)
  return dumpSegment(fs, file)
}
