// `walrus verify`: checks a log's files for damage, and repairs them on request.

import { existsSync } from 'node:fs'
import path from 'node:path'
import {
  type DirectoryLock,
  type FileSystem,
  type Finding,
  isLockHeld,
  isNodeFolder,
  isWalrusError,
  LOCK_FILE,
  lockDirectory,
  type RepairMode,
  requireWholeBackup,
  systemErrorCode,
  type TopicReport,
  verifyLog,
} from '@walrus-log/core'
import { type Command, InvalidArgumentError, Option } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext, CommonOptions } from '../context.js'
import { EXIT_FAILED, EXIT_OK } from '../exit-code.js'
import { existingLogDirectory, isUrl } from '../log/log-directory.js'
import { actAsLogUser } from '../log/log-user.js'
import { hasStore, refuseRepairInStore, withFiles } from '../log/mirrored-log.js'
import { withLog } from '../log/open-log.js'
import { count, counted } from '../output/numbers.js'
import { ProgressReporter, transferShown } from '../output/progress-reporter.js'
import { type VerifyProgress, withProgress } from './verify-progress.js'

interface VerifyCommandOptions extends CommonOptions {
  repair?: RepairMode
}

function parseRepair(text: string): RepairMode {
  if (text === 'truncate') return 'cut'
  if (text === 'skip') return text
  throw new InvalidArgumentError('Allowed choices are truncate, skip.')
}

export function addVerify(program: Command, context: CommandContext, action: CommandAction): Command {
  return program
    .command('verify')
    .description('check every byte of a log and report damage; exit code 1 if there is any')
    .argument('[topics...]', 'topics to check (default: all)')
    .addOption(
      new Option(
        '--repair <how>',
        'truncate: end each partition at its first damage; skip: keep all intact data, and report gaps to readers. Each changed file is saved as <file>.damaged-<time>',
      )
        .choices(['truncate', 'skip'])
        .argParser(parseRepair),
    )
    .option('--json', 'print one JSON object')
    .action((topics: string[], options: VerifyCommandOptions) => action(() => verify(topics, options, context)))
}

async function verify(topics: string[], options: VerifyCommandOptions, context: CommandContext): Promise<number> {
  const chosen = topics.length > 0 ? topics : undefined
  if (options.repair !== undefined) refuseRepairInStore(options)
  const check = (directory: string, beside: boolean): Promise<number> =>
    withFiles(directory, (fs) => verifyFiles({ fs, directory, topics: chosen, beside }, options, context))
  if (isUrl(options.dir)) {
    // Open the log in a scratch directory, with stubs for its segments. That directory follows new commits in the bucket during the check.
    return withLog(options, ({ directory }) => check(directory, true), { readOnly: true, stderr: context.stderr })
  }
  const directory = existingLogDirectory(options)
  if (options.repair !== undefined) actAsLogUser(options)
  const { lock, beside } = takeLock(directory, options.repair !== undefined)
  return check(directory, beside).finally(() => lock?.release())
}

interface Files {
  fs: FileSystem
  directory: string
  topics: string[] | undefined
  /** Whether another process is writing the log, in which case the files may change during the check. */
  beside: boolean
}

function verifyFiles(files: Files, options: VerifyCommandOptions, { stdout, stderr }: CommandContext): number {
  const { dir, repair, json } = options
  const { directory, topics, beside } = files
  const reporter = new ProgressReporter(stderr, { isBlocking: true })
  const beganMs = performance.now()
  const show = (progress: VerifyProgress): void => reporter.update(transferShown('verify', progress, beganMs))
  const fs = hasStore(options) ? withProgress(files.fs, directory, topics, show) : files.fs
  const reports: TopicReport[] = []
  try {
    for (const report of verifyLog({ ...files, fs, repair, nowMs: Date.now() })) {
      if (isUrl(dir)) for (const finding of findingsOf(report)) hideDirectory(finding, directory)
      reports.push(report)
      reporter.clear()
      if (!json) for (const line of reportLines(report)) stdout.line(line)
    }
  } finally {
    reporter.end()
  }
  const incomplete = beside ? undefined : whyIncomplete(fs, directory, topics)
  if (json) stdout.line(JSON.stringify({ ...summaryOf(dir, reports), incomplete }))
  else if (incomplete !== undefined) stdout.line(`PARTIAL ${incomplete}`)
  else if (reports.length === 0) stdout.line(`There are no topics in ${dir}`)
  // Damage fails the command even if it has been repaired.
  return reports.flatMap(findingsOf).length > 0 || incomplete !== undefined ? EXIT_FAILED : EXIT_OK
}

/** The scratch directory is deleted when the command exits, so findings name files relative to it. */
function hideDirectory(finding: Finding, directory: string): void {
  finding.file = path.relative(directory, finding.file)
  finding.what = finding.what.replaceAll(directory + path.sep, '')
}

/** Explains why a backup is incomplete. A node's folder is not checked, because a node need not have a replica of every partition. */
function whyIncomplete(fs: FileSystem, directory: string, topics: string[] | undefined): string | undefined {
  if (isNodeFolder(fs, directory)) return undefined
  try {
    for (const topic of topics ?? [undefined]) requireWholeBackup(fs, directory, topic)
  } catch (error) {
    if (!isWalrusError(error)) throw error
    // Unreadable settings are already reported as findings.
    if (error.code === 'INVALID_ARGUMENT') return error.message
  }
  return undefined
}

const NOT_WRITABLE = ['EACCES', 'EPERM', 'EROFS']

/**
 * Takes the lock to keep writers out. `beside` means that another process is writing, so the log can be checked but not repaired. A
 * read-only directory cannot be locked, and is checked without the lock. So is one without a lock file, which would belong to this user.
 */
function takeLock(directory: string, isNeeded: boolean): { lock: DirectoryLock | undefined; beside: boolean } {
  if (!isNeeded && !existsSync(path.join(directory, LOCK_FILE)))
    return { lock: undefined, beside: isLockHeld(directory) }
  try {
    return { lock: lockDirectory(directory), beside: false }
  } catch (error) {
    if (isNeeded) throw error
    if (isWalrusError(error) && error.code === 'LOCKED') return { lock: undefined, beside: true }
    if (!NOT_WRITABLE.includes(systemErrorCode((error as Error).cause))) throw error
    return { lock: undefined, beside: isLockHeld(directory) }
  }
}

function findingsOf({ findings, partitions }: TopicReport): Finding[] {
  return [...findings, ...partitions.flatMap((partition) => partition.findings)]
}

interface Totals {
  partitions: number
  segments: number
  batches: number
  records: number
  bytes: number
}

function totalsOf(reports: readonly TopicReport[]): Totals {
  const totals: Totals = { partitions: 0, segments: 0, batches: 0, records: 0, bytes: 0 }
  for (const { segments, batches, records, bytes } of reports.flatMap(({ partitions }) => partitions)) {
    totals.partitions++
    totals.segments += segments
    totals.batches += batches
    totals.records += records
    totals.bytes += bytes
  }
  return totals
}

function summaryOf(dir: string, reports: readonly TopicReport[]): object {
  return {
    dir,
    topics: reports.length,
    ...totalsOf(reports),
    damage: reports.flatMap(findingsOf),
    gaps: reports.flatMap(({ partitions }) => {
      return partitions.flatMap(({ topic, partition, gaps }) => gaps.map((gap) => ({ topic, partition, ...gap })))
    }),
    kept: reports.flatMap(({ kept }) => kept),
    remaining: reports.flatMap(({ remaining }) => remaining),
  }
}

function reportLines(report: TopicReport): string[] {
  const { topic, partitions, kept, remaining } = report
  const { segments, batches, records, bytes } = totalsOf([report])
  const lines = findingsOf(report).map(findingLine)
  for (const { partition, gaps } of partitions) {
    for (const { from, to } of gaps) lines.push(`gap     ${topic}/${partition}: offsets ${from} to ${to - 1} are lost`)
  }
  for (const file of kept) lines.push(`kept    ${file}`)
  for (const finding of remaining) lines.push(`remains ${finding.file}: ${finding.what}; ${finding.advice}`)
  const verdict = findingsOf(report).length === 0 ? 'intact' : 'DAMAGE'
  const extent = `${count(records)} records in ${count(batches)} batches, ${counted(segments, 'segment')}, ${count(bytes)} bytes`
  return [...lines, `${verdict}  ${topic}: ${extent}`]
}

function findingLine({ file, position, positionTo, what, advice }: Finding): string {
  const place = positionTo === undefined ? `byte ${position}` : `bytes ${position} to ${positionTo}`
  return `damage  ${file}, ${place}: ${what}; ${advice}`
}
