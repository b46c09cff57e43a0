// The journal that `disk.c` writes, and the disks that a power failure could leave at a point of it.

import fs from 'node:fs'
import { anyOf, below } from './random.js'

/**
 * A note in the journal, which begins with its kind. Most say what the log has promised. `hot` says that a cut soon after it is of interest.
 *
 * @typedef {[kind: string, ...rest: (string | number | null)[]]} Mark
 * @typedef {{ type: 'write', disk: number, position: number, bytes: Buffer }} Write
 * @typedef {Write | { type: 'flush', disk: number } | { type: 'mark', mark: Mark }} Entry
 */

const [DISK_AT, LENGTH_AT, POSITION_AT, HEADER_BYTES] = [1, 4, 8, 16]

/** The marks of `preload.c`, which promise nothing. */
export const FILE_MARKS = ['created', 'renamed', 'removed']

/** Reads up to the mark `end`, which precedes the writes of unmounting. @param {string} file */
export function readJournal(file) {
  const journal = fs.readFileSync(file)
  /** @type {Entry[]} */
  const entries = []
  for (let at = 0; ;) {
    const bytes = journal.subarray(at + HEADER_BYTES, at + HEADER_BYTES + journal.readUInt32LE(at + LENGTH_AT))
    const [kind, disk] = [String.fromCharCode(journal[at]), journal[at + DISK_AT]]
    if (kind === 'W') entries.push({ type: 'write', disk, position: journal.readDoubleLE(at + POSITION_AT), bytes })
    else if (kind === 'F') entries.push({ type: 'flush', disk })
    else {
      const mark = JSON.parse(String(bytes))
      entries.push({ type: 'mark', mark })
      if (mark[0] === 'end') return entries
    }
    at += HEADER_BYTES + bytes.length
  }
}

/**
 * Chooses the entries before which the power fails, in ascending order. They are ends of flushes, where most has been promised and least is
 * durable: the next flush after a promise, one soon after a promise or a `hot` mark, one in background work, or any.
 *
 * @param {Entry[]} entries
 * @param {import('./work.js').Span[]} spans the background work to aim at
 * @param {number} count
 */
export function chooseCuts(entries, spans, count) {
  /** The indexes of the flushes, and for each kind of mark the numbers of the flushes that follow one. @type {number[][]} */
  const [flushes, promised, hot] = [[], [], []]
  for (const [index, entry] of entries.entries()) {
    if (entry.type === 'flush') flushes.push(index)
    else if (entry.type !== 'mark' || FILE_MARKS.includes(entry.mark[0])) continue
    else (entry.mark[0] === 'hot' ? hot : promised).push(flushes.length)
  }
  const choices = [
    () => flushes[anyOf(promised)],
    () => flushes[anyOf(promised) + below(6)],
    () => flushes[anyOf(hot) + below(1 + below(40))],
    () => anyOf(flushes),
  ]
  const cuts = new Set()
  for (const work of new Set(spans.map((span) => span.work))) {
    const own = spans.filter((span) => span.work === work)
    const inside = flushes.filter((index) => own.some(({ from, to }) => from < index && index < to))
    if (inside.length === 0) continue
    cuts.add(anyOf(inside))
    choices.push(() => anyOf(inside))
  }
  for (let tries = 0; cuts.size < count && tries < 10 * count; tries++) cuts.add(anyOf(choices)() ?? entries.length - 1)
  return [...cuts].sort((left, right) => left - right)
}

/** Applies each sector of the writes to the image with the probability `share`. @param {string} image @param {Write[]} writes */
export function applyWrites(image, writes, share = 1, sectorBytes = Number.POSITIVE_INFINITY) {
  const file = fs.openSync(image, 'r+')
  for (const { position, bytes } of writes)
    for (let at = 0; at < bytes.length; at += sectorBytes)
      if (Math.random() < share) fs.writeSync(file, bytes, at, Math.min(sectorBytes, bytes.length - at), position + at)
  fs.closeSync(file)
}
