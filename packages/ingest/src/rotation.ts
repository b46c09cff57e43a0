import { basename, dirname, extname, join } from 'node:path'

/** Matches log names such as `app.log`, `syslog` and `access_log`, and rotated ones such as `app.log-20240131` and `app.log.2.gz`. */
const LOG = /^(.*log)(?:[.-](\d[\d.-]*))?(\.gz)?$/i

/** Matches any other name. A suffix is a dot and a number, or a date, so that `part-1` and `part.001` are not taken for rotated files. */
const OTHER = /^(.+?)(?:(?:\.(?=(?:0|[1-9]\d{0,4})(?:\.gz)?$)|[.-](?=[1-9]\d{3}[.-]?\d\d))(\d[\d.-]*?))?(\.gz)?$/is

const partsOfName = (path: string): (string | undefined)[] =>
  LOG.exec(basename(path)) ?? OTHER.exec(basename(path)) ?? []

/** Whether the name alone says that the file is a log. */
export const hasLogName = (path: string): boolean => LOG.test(basename(path))

/** The path that a file had before rotation. */
export const logOf = (path: string): string => join(dirname(path), partsOfName(path)[1] ?? '')

/** Matches the dated names that `LOG` does not, such as `app__2024-01-31_00-00-00.log`, `app-2024-01-31.log.gz` and `app.log.2024-01-31_13`. */
const DATED = /^(.+?)[._-]+([1-9]\d{3}-?\d\d-?\d\d(?:[T._-]+\d+)*)(\.log)?(\.gz)?$/s

/** Like `logOf`, but also for `DATED` names. Many logs have only such files, so this means nothing unless a file has the resulting path. */
export function originalOf(path: string): string {
  const [, stem, , extension = ''] = DATED.exec(basename(path)) ?? []
  return stem !== undefined && hasLogName(stem + extension) ? join(dirname(path), stem + extension) : logOf(path)
}

export const isSameLog = (file: { path: string }, other: { path: string }): boolean =>
  logOf(file.path) === logOf(other.path)

/** A sort key for a log's files: dated files by date, numbered files by descending number, and the file without a suffix last. */
function timeOf(path: string, log: string): number {
  const [, , suffix, gz] = logOf(path) === log ? partsOfName(path) : DATED.exec(basename(path))!
  if (suffix === undefined) return gz === undefined ? Number.POSITIVE_INFINITY : Number.MAX_VALUE
  const digits = suffix.replace(/\D/g, '')
  return digits.length >= DIGITS_OF_DATE ? Number(digits) : -Number(digits)
}

/** The length of a short date, such as `240131`. */
const DIGITS_OF_DATE = 6

/** Sorts each log's files from oldest to newest (a shell lists `app.log` before the older `app.log.1`). Other files stay in place. */
export function inOrderOfTime<File extends { path: string | null }>(files: readonly File[]): File[] {
  const logs = new Map<string, File[]>()
  const paths = new Set(files.map(({ path }) => path && join(path)))
  const partsOf = ({ path }: File): File[] => {
    if (path === null) return []
    const log = paths.has(originalOf(path)) ? originalOf(path) : logOf(path)
    return logs.getOrInsert(log, [])
  }
  for (const file of files) partsOf(file).push(file)
  for (const [log, parts] of logs) {
    // Without the current file, names such as `dump.1` and `dump.2` are more likely the parts of one file.
    const isRotated = hasLogName(log) || extname(log) !== '' || parts.some(({ path }) => join(path!) === log)
    if (isRotated) parts.sort((left, right) => (timeOf(left.path!, log) < timeOf(right.path!, log) ? -1 : 1))
  }
  return files.map((file) => partsOf(file).shift() ?? file)
}
