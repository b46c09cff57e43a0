// Emits each source file as a module in its package's `dist`, without checking types. Tests of single modules, the mutants and the
// benchmarks load these; they are never published.

import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The type checker's record of the declarations that it has emitted. */
const BUILD_INFO = '.tsbuildinfo'

/** The time of the last change of any kind, because a file that is moved back keeps its old time of modification. @param {string} file */
export const changedMs = (file) => statSync(file, { throwIfNoEntry: false })?.ctimeMs ?? 0

/** For output, which a copy or a change of its mode must not make look newer. @param {string} file */
const writtenMs = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0

/** @param {string} folder */
export const filesIn = (folder) =>
  existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : []

/** The sources of a package, relative to its `src` and without their extension. @param {string} folder */
const modulesOf = (folder) =>
  filesIn(join(folder, 'src')).flatMap((file) => (file.endsWith('.ts') ? file.slice(0, -3) : []))

/**
 * Removes the output of sources that were renamed or deleted. The type checker trusts its build info, so it emits a missing declaration
 * only if the build info is deleted too.
 *
 * @param {string} folder
 */
export function removeStaleOutput(folder) {
  const dist = join(folder, 'dist')
  const [modules, output] = [new Set(modulesOf(folder)), new Set(filesIn(dist))]
  for (const file of output) {
    const module = file.replace(/(\.d\.ts|\.js)(\.map)?$/, '')
    if (module !== file && !modules.has(module)) rmSync(join(dist, file))
  }
  if ([...modules].some((module) => output.has(`${module}.js`) && !output.has(`${module}.d.ts`)))
    rmSync(join(dist, BUILD_INFO), { force: true })
}

/**
 * Emits the modules of a package that are older than their source, or than the compiler's settings.
 *
 * @param {string} folder
 * @param {number} settingsMs when the settings last changed
 * @param {(commandArguments: string[]) => Promise<void>} tsc
 */
export async function transpile(folder, settingsMs, tsc) {
  const sourceOf = (/** @type {string} */ module) => join(folder, 'src', `${module}.ts`)
  const files = modulesOf(folder)
    .filter(
      (module) => writtenMs(join(folder, 'dist', `${module}.js`)) <= Math.max(changedMs(sourceOf(module)), settingsMs),
    )
    .map(sourceOf)
  if (files.length === 0) return
  const withoutTypes = { noCheck: true, noResolve: true, types: [], composite: false }
  const withoutDeclarations = {
    declaration: false,
    declarationMap: false,
    emitDeclarationOnly: false,
    tsBuildInfoFile: null,
  }
  const compilerOptions = { ...withoutTypes, ...withoutDeclarations }
  // In a file, because the list may be longer than a command line.
  const project = join(folder, 'node_modules/.transpile.json')
  writeFileSync(project, JSON.stringify({ extends: '../tsconfig.json', compilerOptions, files, include: [] }))
  await tsc(['-p', project])
}
