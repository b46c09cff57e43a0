import { processWarning } from '@walrus-log/core'
import type { CallOptions } from '../common/call-options.js'
import type { RecordOptions } from './producer-options.js'

// Unknown record options cause a warning instead of an error, because an application may pass a whole record as the options.

const KNOWN: Record<keyof (RecordOptions & CallOptions), true> = {
  key: true,
  headers: true,
  timestamp: true,
  durability: true,
  sequence: true,
  signal: true,
}

/** A producer checks the options of its first records, and then only a sample, to keep the hot path cheap. */
const CHECKS_FIRST = 64
const CHECK_INTERVAL = 4096
const NAMES_SHOWN_MAX = 8

const warnedTopics = new Set<string>()

/** Warns about unknown options, once per topic and thread. `checks` counts the producer's earlier calls. Returns how many records to skip. */
export function warnOfUnknownOptions(
  options: RecordOptions,
  topic: string,
  checks: number,
  known: object = KNOWN,
): number {
  const names = warnedTopics.has(topic) ? [] : unknownNames(options, known)
  if (names.length > 0) {
    warnedTopics.add(topic)
    const shown = names.slice(0, NAMES_SHOWN_MAX).map((name) => JSON.stringify(name))
    processWarning(
      `a record for topic ${topic} has options that are ignored: ${shown.join(', ')}; the options of a record are ${Object.keys(known).join(', ')}`,
      'WALRUS_OPTIONS',
    )
  }
  return checks < CHECKS_FIRST ? 0 : CHECK_INTERVAL
}

function unknownNames(options: RecordOptions, known: object): string[] {
  // Skip non-objects, which are rejected elsewhere, and byte arrays, for which `Object.keys` would list every index.
  if (typeof options !== 'object' || options === null || ArrayBuffer.isView(options)) return []
  try {
    return Object.keys(options).filter((name) => !Object.hasOwn(known, name))
  } catch {
    // A proxy may throw when its keys are listed.
    return []
  }
}
