// Finds the log's background work in a journal, by the files that the application has created, renamed and removed.
//
// | work        | begins when it creates          | ends when it                         |
// | ----------- | ------------------------------- | ------------------------------------ |
// | compression | N.log.tmp                       | renames that file                    |
// | compaction  | N.log.tmp, and then an index    | renames N.next-index                 |
// | checkpoint  | a second write-ahead log file   | removes the file that came before it |
//
// A queue's trim is the few flushes around the removal of a segment, which include those of its last copies.

/**
 * @typedef {'compaction' | 'compression' | 'checkpoint' | 'trim'} Work
 * @typedef {{ work: Work, from: number, to: number }} Span `from` and `to` are indexes of journal entries
 */

/** @type {Work[]} */
export const WORK = ['compaction', 'compression', 'checkpoint', 'trim']

const REPLACEMENT = /^(.*\/\d{20})\.(log\.tmp|next-index\.tmp|next-index)$/
const WAL_FILE = /^(.*\/\.wal\/\d+)-\d+$/
const QUEUE_SEGMENT = /\/queue\/0\/\d{20}\.log$/
/** On each side of the removal. */
const TRIM_FLUSHES = 6

/** Returns only work that was finished, so an abandoned attempt is no evidence. @param {import('./journal.js').Entry[]} entries */
export function spansOf(entries) {
  /** @type {Span[]} */
  const spans = []
  /** The work in progress: by segment, or by the write-ahead log file that it will remove. @type {Map<string, Omit<Span, 'to'>>} */
  const begun = new Map()
  /** The current write-ahead log file of each writer. @type {Map<string, string>} */
  const walFiles = new Map()
  const flushes = entries.flatMap(({ type }, index) => (type === 'flush' ? index : []))
  for (const [index, entry] of entries.entries()) {
    if (entry.type !== 'mark') continue
    const [kind, file] = entry.mark.map(String)
    const end = (/** @type {string} */ key, /** @type {Work} */ work) => {
      const span = begun.get(key)
      if (span?.work !== work) return
      spans.push({ ...span, to: index })
      begun.delete(key)
    }
    const [, segment, suffix] = REPLACEMENT.exec(file) ?? []
    const [, writer] = WAL_FILE.exec(file) ?? []
    if (kind === 'killed') {
      begun.clear()
      walFiles.clear()
    } else if (writer !== undefined && kind === 'created') {
      const previous = walFiles.get(writer)
      if (previous !== undefined) begun.set(previous, { work: 'checkpoint', from: index })
      walFiles.set(writer, file)
    } else if (writer !== undefined && kind === 'removed') end(file, 'checkpoint')
    else if (kind === 'created' && suffix === 'log.tmp') begun.set(segment, { work: 'compression', from: index })
    else if (kind === 'created' && suffix === 'next-index.tmp')
      begun.set(segment, { work: 'compaction', from: begun.get(segment)?.from ?? index })
    else if (kind === 'renamed' && suffix === 'log.tmp') end(segment, 'compression')
    else if (kind === 'renamed' && suffix === 'next-index') end(segment, 'compaction')
    else if (kind === 'removed' && QUEUE_SEGMENT.test(file)) {
      const last = flushes.findLastIndex((flush) => flush < index)
      spans.push({
        work: 'trim',
        from: flushes[last - TRIM_FLUSHES] ?? 0,
        to: flushes[last + 1 + TRIM_FLUSHES] ?? entries.length,
      })
    }
  }
  return spans
}
