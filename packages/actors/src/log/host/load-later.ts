import { closeSync, openSync } from 'node:fs'
import { withCode } from '@walrus-log/core'
import { loadPart } from '../../runtime/load-part.js'

/** How many file descriptors must be free. This is more than a module and its dependencies open at once. */
const FILES_FREE_MIN = 32

/**
 * Loads a module that most threads never need. Node never retries an import that ran out of file descriptors, so this first checks that
 * enough are free, and throws `RESOURCE_EXHAUSTED` otherwise.
 */
export async function loadLater<Part>(load: () => Promise<Part>): Promise<Part> {
  const files: number[] = []
  try {
    for (let file = 0; file < FILES_FREE_MIN; file++) files.push(openSync(process.execPath, 'r'))
  } catch (error) {
    throw withCode(error)
  } finally {
    for (const file of files) closeSync(file)
  }
  return loadPart(load)
}
