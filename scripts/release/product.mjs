// The built product, as parts with a hash each, and which of them a run has loaded.
//
// A part is a file of the bundle, or a folder of a package's single modules. The file system tells which were loaded: their access times
// are reset before the run. That covers every thread and process, also a killed one, and slows nothing down.

import { createHash } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, realpathSync, statSync, utimesSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { filesIn } from '../build/transpile.mjs'
import { readJson } from '../prepare.mjs'

/** The libraries and the manifest. Every run depends on them. */
const LIBRARIES = 'libraries'
const PUBLIC_TYPES = 'types'
/** The declarations are built only on request, so their report and the script that rolls them up stand for them. */
const PUBLIC_TYPES_FILES = ['api/walrus-log.api.md', 'scripts/build/declarations.mjs']
const IGNORED_FIELDS = ['description', 'keywords', 'scripts', 'devDependencies']

/** @typedef {Map<string, string>} Hashes by part */

/** @param {(string | Buffer)[]} texts */
const hashOf = (texts) =>
  texts.reduce((hash, text) => hash.update(text).update('\0'), createHash('sha256')).digest('hex')

/** The files of each part, relative to the root of a built tree. @param {string} build */
function partsOf(build) {
  /** @param {string} folder */
  const codeIn = (folder) =>
    filesIn(join(build, folder))
      .filter((file) => /\.(c?js|css)$/.test(file))
      .map((file) => `${folder}/${file.replaceAll('\\', '/')}`)
      .sort()
  const parts = new Map(codeIn('dist').map((file) => [file.slice('dist/'.length), [file]]))
  for (const name of readdirSync(join(build, 'packages')))
    for (const file of codeIn(`packages/${name}/dist`)) {
      const part = `@${dirname(file).replace(/^packages\/([^/]+)\/dist/, '$1')}`
      parts.set(part, [...(parts.get(part) ?? []), file])
    }
  return parts
}

/**
 * Adds the name and version of each installed library that a package needs, also through others.
 *
 * @param {string} folder
 * @param {Set<string>} found
 */
function addLibraries(folder, found) {
  const file = join(folder, 'package.json')
  const { dependencies, optionalDependencies } = readJson(file)
  for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
    const places = createRequire(file).resolve.paths(name) ?? []
    const installed = places.map((place) => join(place, name)).find((place) => existsSync(join(place, 'package.json')))
    if (installed === undefined) continue
    const library = `${name}@${readJson(join(installed, 'package.json')).version}`
    if (!found.has(library)) addLibraries(realpathSync(installed), found.add(library))
  }
  return found
}

/** @param {string} build */
function librariesOf(build) {
  const fields = Object.entries(readJson(join(build, 'package.json'))).filter(
    ([name]) => !IGNORED_FIELDS.includes(name),
  )
  const patches = filesIn(join(build, 'patches')).map((name) => `patches/${name}`)
  const files = [...patches.sort(), 'dist/THIRD-PARTY-NOTICES.txt'].map((file) => readFileSync(join(build, file)))
  return [JSON.stringify(fields), ...addLibraries(build, new Set()), ...files]
}

/** Comments and formatting do not count. @param {string} build the root of a built tree @returns {Promise<Hashes>} */
export async function hashParts(build) {
  // Imported lazily, because it is available only after the install.
  const { minifySync } = await import('rolldown/utils')
  /** @param {string} file */
  const codeOf = (file) => {
    const text = readFileSync(join(build, file), 'utf8')
    if (!file.endsWith('js')) return text
    const { code, errors } = minifySync(file, text, { compress: false, mangle: false })
    return errors.length === 0 ? code : text
  }
  const hashes = new Map([
    [LIBRARIES, hashOf(librariesOf(build))],
    [PUBLIC_TYPES, hashOf(PUBLIC_TYPES_FILES.map(codeOf))],
  ])
  for (const [part, files] of partsOf(build)) hashes.set(part, hashOf(files.flatMap((file) => [file, codeOf(file)])))
  return hashes
}

/** One hash for some parts, or for the whole product. @param {Hashes} hashes @param {string[]} [parts] */
export const hashOfParts = (hashes, parts = [...hashes.keys()]) =>
  hashOf(parts.toSorted().flatMap((part) => [part, hashes.get(part) ?? '']))

/** When each file was last written. Take this after `watchLoads`, which rounds those times. @param {string} build */
export const writeTimesOf = (build) =>
  [...partsOf(build).values()]
    .flat()
    .map((file) => statSync(join(build, file)).mtimeMs.toFixed(0))
    .join()

/** Even with `relatime`, Linux updates an access time that is older than the file's last change. @param {string} file */
const resetAccessTime = (file) => utimesSync(file, 0, statSync(file).mtime)

/** Only Linux is trusted, and not with `noatime`. @param {string} build */
export function keepsAccessTimes(build) {
  if (process.platform !== 'linux') return false
  const file = join(build, 'dist/index.js')
  resetAccessTime(file)
  readFileSync(file)
  return statSync(file).atimeMs !== 0
}

/**
 * Returns a function that lists the parts loaded since this call. It returns `undefined` if the system keeps no access times, or if
 * the run has built its own copy of the product.
 *
 * @param {string} build
 * @returns {() => string[] | undefined}
 */
export function watchLoads(build) {
  if (!keepsAccessTimes(build)) return () => undefined
  const parts = [...partsOf(build)]
  /** A file that was replaced, or that another run has reset, has a new change time, and so counts as loaded. @param {string} file */
  const timesOf = (file) => {
    const stats = statSync(join(build, file), { throwIfNoEntry: false })
    return `${stats?.atimeMs} ${stats?.ctimeMs}`
  }
  const before = new Map()
  for (const file of parts.flatMap(([, files]) => files)) {
    resetAccessTime(join(build, file))
    before.set(file, timesOf(file))
  }
  return () => {
    const loaded = parts.flatMap(([part, files]) =>
      files.some((file) => timesOf(file) !== before.get(file)) ? part : [],
    )
    return loaded.length === 0 ? undefined : [LIBRARIES, ...loaded]
  }
}
