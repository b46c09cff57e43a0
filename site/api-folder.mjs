// Compares the generated API reference with the copy that is committed in api/.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { filesIn, root } from './files.mjs'

/** API Extractor writes this one. */
const REPORT = 'api/walrus-log.api.md'

/** The paths of the pages that are missing, differ, or are no longer generated. @param {Map<string, string>} pages */
export function staleApiPages(pages) {
  const found = filesIn(join(root, 'api'), '.md').map((name) => `api/${name}`)
  const textOf = (/** @type {string} */ path) =>
    existsSync(join(root, path)) ? readFileSync(join(root, path), 'utf8') : undefined
  return [...new Set([...pages.keys(), ...found])].filter((path) => path !== REPORT && textOf(path) !== pages.get(path))
}
