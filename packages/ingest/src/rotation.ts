import { basename, dirname, join } from 'node:path'

/** Matches log names such as `app.log`, `syslog` and `access_log`, and rotated ones such as `app.log-20240131` and `app.log.2.gz`. */
const LOG = /^(.*log)(?:[.-](\d[\d.-]*))?(\.gz)?$/i

/** The path of a log file before rotation. Undefined if the file is not a log. */
export function logOf(path: string): string | undefined {
  const name = LOG.exec(basename(path))?.[1]
  return name === undefined ? undefined : join(dirname(path), name)
}

/** A sort key for a log's files: dated files by date, numbered files by descending number, and the file without a suffix last. */
function timeOf(path: string): number {
  const [, , suffix, gz] = LOG.exec(basename(path)) ?? []
  if (suffix === undefined) return gz === undefined ? Number.POSITIVE_INFINITY : Number.MAX_VALUE
  const digits = suffix.replace(/\D/g, '')
  return digits.length >= DIGITS_OF_DATE ? Number(digits) : -Number(digits)
}

/** The length of a short date, such as `240131`. */
const DIGITS_OF_DATE = 6

/** Sorts each log's files from oldest to newest (a shell lists `app.log` before the older `app.log.1`). Other files stay in place. */
export function inOrderOfTime<File extends { path: string | null }>(files: readonly File[]): File[] {
  const logs = new Map<string, File[]>()
  const partsOf = ({ path }: File): File[] => {
    const log = path === null ? undefined : logOf(path)
    if (log === undefined) return []
    if (!logs.has(log)) logs.set(log, [])
    return logs.get(log)!
  }
  for (const file of files) partsOf(file).push(file)
  for (const parts of logs.values()) parts.sort((left, right) => (timeOf(left.path!) < timeOf(right.path!) ? -1 : 1))
  return files.map((file) => partsOf(file).shift() ?? file)
}
