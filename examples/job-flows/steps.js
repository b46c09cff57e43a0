// Stands in for the real work. Each step may run more than once, so it must be idempotent.

import { setTimeout as sleep } from 'node:timers/promises'
import { NonRetryableError } from 'walrus-log'

/** @param {{ file: string }} upload */
export async function probe({ file }) {
  return { file, partCount: 100 }
}

/** @param {{ file: string, part: number }} input @param {import('walrus-log').JobContext} context */
export async function encode({ file, part }, { signal }) {
  await sleep(20, undefined, { signal })
  if (file === 'broken.mp4' && part === 57) throw new NonRetryableError('the part is corrupt')
  return `${file}.${part}.ts`
}

/** @param {{ file: string, parts: string[] }} release */
export async function publish({ parts }) {
  return parts.join('\n')
}
