// Lists the libraries whose code is in the bundle, each with its version and the text of its license.

import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const LIBRARY_FOLDER = /^.*[\\/]node_modules[\\/](@[^\\/]+[\\/])?[^\\/]+/
const LICENSE_FILE = /^(licen[cs]e|notice)/i

/** @param {string} folder */
function noticeOf(folder) {
  const read = (/** @type {string} */ file) => readFileSync(join(folder, file), 'utf8').trim()
  const { name, version, license } = JSON.parse(read('package.json'))
  const files = readdirSync(folder).filter((file) => LICENSE_FILE.test(file))
  if (files.length === 0) throw new Error(`${name} is bundled, but has no license file`)
  return [`== ${name} ${version} (${license})`, ...files.sort().map(read)].join('\n\n')
}

/** @param {string[]} modules the files of all bundled modules */
export function noticesOf(modules) {
  const folders = new Set(modules.flatMap((file) => LIBRARY_FOLDER.exec(file)?.[0] ?? []))
  return `${['walrus-log includes code of these libraries.', ...[...folders].map(noticeOf).sort()].join('\n\n')}\n`
}
